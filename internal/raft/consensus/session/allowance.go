package session

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Drag is how much one node slows renewals and elections.
type Drag struct {
	Node, Zone string
	Leads      bool
	// Delay is the node's scheduling delay. Slowness is its timeouts.Slowness without short peaks.
	// Sync is how long its latest fsyncs took.
	Delay, Slowness, Sync time.Duration
	// Second is the Allowance.Second that the node reports. A learner hears only the leader, and so
	// relies on the leader's value.
	Second time.Duration
}

// Allowance has the delays that a node's session must outlast (S22). The zero value has none.
type Allowance struct {
	// Voters is the highest scheduling delay among the voters that count (see [Allow]). Second is
	// the second highest delay in their majority. It matters because each round of an election
	// waits for two voters.
	Voters, Second time.Duration
	// Slowness is the highest Drag.Slowness among those voters and this node.
	Slowness time.Duration
	// Cause names the node that contributes most to these delays, which may be this node.
	Cause Cause
}

// Cause names a node for which sessions stretch, and says why. The zero value is an unknown cause.
type Cause struct{ Node, Why string }

// Allow returns the allowance of a node. voters is the number of voters, and heard describes the
// voters that the node hears, including itself if it votes. Allow reorders heard.
//
// The voters that count are the leader, and the fastest majority that would remain after the worst
// further failure. With three voters, that majority includes the slowest voter. With five, it
// includes the second slowest. It includes the slowest of five if one voter is down, or if two
// voters can fail together with their zone.
func Allow(own Drag, heard []Drag, voters int) Allowance {
	byDelay := func(a, b Drag) int { return cmp.Compare(a.Delay, b.Delay) }
	bySlowness := func(a, b Drag) int { return cmp.Compare(a.Slowness, b.Slowness) }

	var leader Drag
	if i := slices.IndexFunc(heard, func(d Drag) bool { return d.Leads }); i >= 0 {
		leader = heard[i]
	}
	last := min(voters/2+failTogether(heard, voters), len(heard)-1)
	ranked := func(by func(a, b Drag) int, rank int) Drag {
		if rank < 0 {
			return Drag{}
		}
		slices.SortStableFunc(heard, by)
		return heard[rank]
	}
	worst := func(by func(a, b Drag) int, also Drag) Drag {
		return slices.MaxFunc([]Drag{leader, ranked(by, last), also}, by)
	}

	slowest := worst(bySlowness, own)
	return Allowance{
		Voters:   worst(byDelay, leader).Delay,
		Second:   max(ranked(byDelay, last-1).Delay, leader.Second),
		Slowness: slowest.Slowness,
		Cause:    blame(worst(byDelay, own), slowest, leader),
	}
}

// failTogether returns how many voters can fail together: the size of the largest zone whose loss
// leaves a majority, and at least 1.
func failTogether(heard []Drag, voters int) int {
	most := 1
	for _, d := range heard {
		n := 0
		for _, other := range heard {
			if d.Zone != "" && other.Zone == d.Zone {
				n++
			}
		}
		if 2*n < voters {
			most = max(most, n)
		}
	}
	return most
}

// blame finds the largest contribution to an allowance. It subtracts the scheduling delays from the
// measured fsyncs and round trips, which include them.
func blame(latest, slowest, leader Drag) Cause {
	delays := timeouts.Slowness(late.RaftRound*latest.Delay, 0)
	disk := min(slowest.Slowness, timeouts.Slowness(0, max(0, slowest.Sync-late.RaftRound*slowest.Delay)))
	switch max(delays, disk, slowest.Slowness-disk-delays) {
	case 0:
		return Cause{}
	case delays:
		return Cause{latest.Node, "it runs late"}
	case disk:
		return Cause{slowest.Node, "its disk is slow"}
	}
	return Cause{leader.Node, "it leads, and its links to a majority are slow"}
}

// Reason remembers why a session is stretched. After a load has ended, the measurements still show
// slow round trips and fsyncs for a while. So a cause is replaced only by a larger cause, or after
// timeouts.Calm. The zero value has no cause.
type Reason struct {
	Cause
	need, at time.Duration
}

// Explain updates r with the present allowance.
func (all *Manager) Explain(r *Reason, a Allowance, now time.Duration) {
	switch need := fit(all.cfg.TTL, all.ttlFor(a), all.cfg.LongestTTL); {
	case need == all.cfg.TTL:
		if all.StretchedTTL() == 0 {
			*r = Reason{}
		}
	case need > r.need, need == r.need && a.Cause == r.Cause, now-r.at >= timeouts.Calm:
		*r = Reason{a.Cause, need, now}
	}
}
