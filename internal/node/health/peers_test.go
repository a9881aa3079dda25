package health

import (
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
)

// A voter that a command has removed is stopped next, though it may still have its vote.
func TestSwitchOffAdviceCountsNoRemovedVoter(t *testing.T) {
	var n Node
	n.Consensus = &kithtype.ConsensusStatus{Leader: "a"}
	for _, name := range []string{"a", "b", "c"} {
		n.Consensus.Members = append(n.Consensus.Members, kithtype.ConsensusMember{Name: name, Voter: true, Connected: true})
	}
	n.List.Leaving = []state.Leaver{{Name: "c"}}
	if advice := n.switchOffAdvice(); !strings.Contains(advice, "c may be switched off") {
		t.Errorf("while b stays: %s", advice)
	}

	n.List.Removed = []string{"b"}
	if advice := n.switchOffAdvice(); !strings.Contains(advice, "keep c running") {
		t.Errorf("after the removal of b: %s", advice)
	}
}
