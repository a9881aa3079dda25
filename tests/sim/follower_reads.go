package sim

import (
	"sync/atomic"
	"testing"

	"github.com/kith-go/kith"
)

// FollowerReads counts the reads of a history that have succeeded at a follower among two or three
// voters. Outside changes of the leader or the voters, those take no round of heartbeats (S10).
// The zero value is ready, and safe for concurrent use.
type FollowerReads struct{ count atomic.Int64 }

// Note takes a read that has just succeeded at a node.
func (f *FollowerReads) Note(node *kith.Node) {
	status, voters, votes := node.Status().Consensus, 0, false
	for _, m := range status.Members {
		if m.Voter {
			voters++
			votes = votes || m.RaftID == status.RaftID
		}
	}
	if status.State == "follower" && votes && voters <= 3 {
		f.count.Add(1)
	}
}

// Log logs the count in the form that tests/repeat adds up.
func (f *FollowerReads) Log(t *testing.T) {
	t.Logf("follower reads: %d", f.count.Load())
}
