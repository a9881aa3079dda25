package doctor

import (
	"slices"

	"github.com/kith-go/kith/internal/raft/consensus"
)

// MajorityAdvice returns the remedy for a majority that does not return. kith recover discards
// writes, and beside a majority that runs it makes a second cluster. So the advice names it only
// if stopped is set: the voters have certainly stopped. Silent ones may merely be cut off.
func MajorityAdvice(stopped bool) string {
	if stopped {
		return "if a majority of the voters is lost for good, stop the other nodes and run `kith recover` on the one with the newest state"
	}
	return `run ` + "`kith doctor`" + ` on other machines, too; only if a majority of the voters is lost for good, ` +
		`follow "The majority is lost" in docs/operations.md`
}

// MajorityStopped reports whether so many voters have certainly stopped that the others are no
// majority. If s has no voters, because the node has no state, all listed peers count.
func MajorityStopped(s *consensus.Status, missing []MissingPeer, listed int) bool {
	voters, stopped := Voters(s), 0
	for _, m := range missing {
		if m.stopped && (len(voters) == 0 || slices.Contains(voters, m.Name)) {
			stopped++
		}
	}

	if len(voters) > 0 {
		listed = len(voters)
	}
	return stopped > 0 && 2*stopped >= listed
}
