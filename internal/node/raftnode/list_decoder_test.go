package raftnode

import (
	"fmt"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// clusterWithPeers returns a state with n peers. The first one has this port.
func clusterWithPeers(n, port int) *statepb.Cluster {
	c := new(statepb.Cluster)
	for pid := 1; pid <= n; pid++ {
		entry := fmt.Appendf(nil, `{"pid":%d,"name":"n%[1]d","ip_address":"10.0.0.%[1]d","port":%d,"aws_instance":{"id":"i"}}`, pid, port)
		c.Peers = append(c.Peers, &statepb.Peer{Entry: entry})
		port = 6000
	}
	return c
}

func TestListDecoderDecodesOnlyChangedEntries(t *testing.T) {
	const n = 100
	before, after := clusterWithPeers(n, 6000), clusterWithPeers(n, 6001)

	var d ListDecoder
	fresh := testing.AllocsPerRun(3, func() { new(ListDecoder).Decode(before) })
	both := testing.AllocsPerRun(3, func() {
		d.Decode(before)
		d.Decode(after)
	})
	if both > fresh/4 {
		t.Errorf("two changes of one entry allocate %v times, and a new list %v times", both, fresh)
	}
}

func TestListDecoderReturnsCurrentCopies(t *testing.T) {
	var d ListDecoder
	for _, step := range []struct{ n, port int }{{3, 6000}, {3, 6000}, {3, 6001}, {2, 6000}, {3, 6000}} {
		c := clusterWithPeers(step.n, step.port)
		list := d.Decode(c)
		if diff := new(ListDecoder).Decode(c).Diff(list); !diff.Empty() || len(list.Peers) != step.n {
			t.Fatalf("%+v: the list has %d peers, and differs from the state:\n%v", step, len(list.Peers), diff)
		}

		for _, p := range list.Peers {
			p.Port, p.AWSInstance["id"] = 1, "edited"
		}
	}
}
