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
