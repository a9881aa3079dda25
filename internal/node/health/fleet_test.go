package health

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// halfDown returns a list of n0 to n99, of which those from n50 on are missing. n40 and n99 vote.
func halfDown() Fleet {
	f := Fleet{List: new(peers.Peers), Voters: []string{"n0", "n40", "n99"}}
	for i := range 100 {
		name := fmt.Sprint("n", i)
		f.List.Peers = append(f.List.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: "10.0.0.1", Port: 6000})
		if i < 50 {
			f.Members = append(f.Members, membership.Member{Name: name, Status: membership.StatusAlive})
		}
	}
	return f
}

func TestExaminedPeersAreBounded(t *testing.T) {
	f := halfDown()
	names := f.Examined()
	if len(names) != SmallCluster+maxTroubled+2 || !slices.Contains(names, "n40") || !slices.Contains(names, "n99") || slices.Contains(names, "n20") {
		t.Errorf("examined: %v", names)
	}
	if all := f.Asked("n20", true); len(all) != 100 {
		t.Errorf("%d nodes are asked, want all", len(all))
	}
}
