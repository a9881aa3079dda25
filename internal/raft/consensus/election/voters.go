package election

import (
	"slices"
	"time"
)

// MaxVoters is the usual maximum number of voters. Slices with this constant capacity can be
// allocated on the stack.
const MaxVoters = 5

// Voters are the Raft IDs of the voters. During a joint change of the configuration, Incoming has
// the new voters and Outgoing has the old voters, and a decision needs a majority of each list. At
// other times, Outgoing is empty.
type Voters struct {
	Self               uint64 // this node, which need not vote
	Incoming, Outgoing []uint64
}

// IsMajority reports whether the matching voters form a majority. This node always matches. Another
// voter matches if match(id) returns true.
func (v Voters) IsMajority(match func(id uint64) bool) bool {
	return v.MajorityTime(func(id uint64) time.Duration {
		if match(id) {
			return 0
		}
		return Never
	}) == 0
}

// MajorityTime returns how long the fastest majority takes. It calls the argument "of" to get the
// time of each other voter. This node's own time counts as 0.
func (v Voters) MajorityTime(of func(id uint64) time.Duration) time.Duration {
	return max(v.median(v.Incoming, of), v.median(v.Outgoing, of))
}

func (v Voters) median(ids []uint64, of func(id uint64) time.Duration) time.Duration {
	if len(ids) == 0 {
		return 0
	}

	times := make([]time.Duration, 0, MaxVoters)
	for _, id := range ids {
		if id == v.Self {
			times = append(times, 0)
		} else {
			times = append(times, of(id))
		}
	}
	slices.Sort(times)
	return times[len(times)/2]
}
