package health

import (
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

var (
	// A node with locks, groups or shards is silent, and its session has a longer TTL than the default.
	takeoverWaits = kind{"takeover-waits", notice, aboutSessions, 0}
)

// SilentHolder is a node that does not answer, and whose session still holds a slot.
type SilentHolder struct {
	Name string
	TTL  time.Duration
}

// takeovers reports the silent nodes whose long sessions delay a takeover. It reports nothing
// without a leader, because takeovers then wait for an election instead.
func (d *diagnosis) takeovers(n *Node) {
	if n.Consensus.Leader == "" {
		return
	}

	added := 0
	for _, h := range n.SilentHolders {
		if h.TTL > timeouts.UsualTTL && added < SmallCluster {
			added++
			d.add(takeoverWaits, h.Name, "%s is silent, and a takeover of its locks, groups and shards waits for its session's TTL of %v",
				h.Name, h.TTL).
				remedy("Config.SessionTTL and Config.LongestSessionTTL (--session-ttl, --longest-session-ttl) limit that time")
		}
	}
}
