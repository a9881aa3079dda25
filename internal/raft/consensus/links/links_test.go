package links

import (
	"testing"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

func TestFlowCountsThreeLooks(t *testing.T) {
	const half = FlowingBytes / 2
	for _, tt := range []struct {
		arrivals []uint64
		flows    bool
	}{
		{[]uint64{FlowingBytes}, true},
		{[]uint64{half, 0, half}, true}, // a narrow link that other connections share
		{[]uint64{half, 0, 0, half}, false},
		{[]uint64{busyBytes, busyBytes, busyBytes, busyBytes, busyBytes}, false},
	} {
		s, p := new(Monitor), new(Link)
		for _, n := range tt.arrivals {
			s.now += timeouts.Report
			p.arrivals.bytes.Add(n)
			s.lookAtArrivals(p)
		}
		if got := s.FlowsFrom(p); got != tt.flows {
			t.Errorf("after %v bytes: flows %v, want %v", tt.arrivals, got, tt.flows)
		}
	}
}

// observer is a node without a vote, and the host of a monitor without links.
type observer struct {
	Peer
	Host
}

func (observer) GetRaftId() uint64 { return 9 }
func (observer) GetName() string   { return "web" }
func (observer) Link(uint64) *Link { return nil }

func TestComplaintsEndWithTheElection(t *testing.T) {
	s := NewMonitor(1, observer{}, nil, nil, 0)
	s.TakeComplaint(observer{}, Report{Stranded: 1, Linked: true})
	if s.SetRoles(Roles{Leader: 2}); s.StrandedNames() != nil {
		t.Error("a complaint from before the election counts against the leader")
	}
	if s.TakeComplaint(observer{}, Report{Stranded: 1, Linked: true}); s.StrandedNames() == nil {
		t.Error("a later complaint does not count")
	}
}
