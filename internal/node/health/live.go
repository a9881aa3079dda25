package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/kith-go/kith/kithtype"
)

// StalledAfter is how long a node may make no progress before it fails [CheckLive]. That is more
// than the Raft loop needs to install a large snapshot.
const StalledAfter = time.Minute

// CheckLive returns an error if a restart would help a node that has not ended: it is stalled, or is
// an observer that has halted. A node that waits for disk space continues by itself, and passes.
func CheckLive(s kithtype.Status, now time.Time) error {
	switch c := s.Consensus; {
	case c == nil:
	case s.Observer && c.State == "halted":
		return fmt.Errorf("this observer has halted: %s", c.Problem)
	case needsRestart(c, now):
		return fmt.Errorf("this node is stalled: %s", cmp.Or(c.Problem, "the cause is unknown"))
	}
	return nil
}

// needsRestart reports whether the disk or the Raft loop has made no progress for a long time.
func needsRestart(c *kithtype.ConsensusStatus, now time.Time) bool {
	if c.Stalled > 0 {
		return c.Stalled > StalledAfter && !c.DiskFull
	}

	// A member that has halted has a problem, and a restart does not help.
	return c.Problem == "" && !c.Ticked.IsZero() && now.Sub(c.Ticked) > StalledAfter
}
