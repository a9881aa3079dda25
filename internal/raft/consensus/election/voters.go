package election

import (
	"slices"
	"time"
)

// MaxVoters is the usual limit of voters. Lists of that capacity stay on the stack.
const MaxVoters = 5

// Voters are the Raft IDs of the voters. Outgoing is empty outside a joint change, in which a majority
// must be one of both lists.
type Voters struct {
	Self               uint64 // this node, which need not vote
	Incoming, Outgoing []uint64
}

// IsMajority reports whether this node and the other voters that match are a majority.
func (v Voters) IsMajority(match func(id uint64) bool) bool {
	return v.MajorityTime(func(id uint64) time.Duration {
		if match(id) {
			return 0
		}
		return Never
	}) == 0
}

// MajorityTime returns how long the fastest majority takes, given the time of each other voter. This
// node takes no time.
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
