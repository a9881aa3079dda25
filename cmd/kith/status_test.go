package main

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
)

// TestStatusOfImpairedNode: the status says how old it is.
func TestStatusOfImpairedNode(t *testing.T) {
	f := newFakeNode()
	api := serveFake(t, f, "")
	f.status.Problems = []string{"consensus: check the disk"}

	f.status.Consensus = &kith.ConsensusStatus{State: "stalled", Term: 7, Stalled: 25 * time.Second}
	cli(t, "status", "--api", api).want(t, exitUnhealthy, "not healthy", "stalled for 25s; what follows is that old")

	f.status.Consensus = &kith.ConsensusStatus{State: "follower", Leader: "bravo", Term: 7, Behind: 9 * time.Second}
	cli(t, "status", "--api", api).want(t, exitUnhealthy, "follower of bravo, 9s behind, term 7")
}

func TestStatusOfUnreadyNode(t *testing.T) {
	f := newFakeNode()
	f.status.Problems = nil
	f.status.Findings = []kithtype.Finding{{Code: "condition-unmet", Text: "not ready: cache: empty", Unready: true}}
	cli(t, "status", "--api", serveFake(t, f, "")).want(t, exitOK, "is healthy, but not ready", "- not ready: cache: empty")
}
