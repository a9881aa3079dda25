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
	// Delay is its scheduling delay, Slowness its lasting timeouts.Slowness, and Sync the time of its
	// latest fsyncs.
	Delay, Slowness, Sync time.Duration
	// Second is the Allowance.Second that it reports. A learner hears only the leader, and relies on this.
	Second time.Duration
}

// Allowance has the delays that a node's session must outlast (S22). The zero value has none.
type Allowance struct {
	// Voters is the highest scheduling delay of the voters that count. Second is the second highest in
	// their majority: each round of an election waits for two voters.
	Voters, Second time.Duration
	// Slowness is the highest of those voters and this node.
	Slowness time.Duration
	// Cause has the largest share of these, or of this node's own delay.
	Cause Cause
}

// Cause names a node for which sessions stretch, and says why. The zero value is an unknown cause.
type Cause struct{ Node, Why string }

// Allow returns the allowance of a node, given the number of voters and those that it hears, including itself
// if it votes. It reorders heard.
//
// The voters that count are the leader, and the fastest majority after the worst further failure. That
// majority ends with the slowest of three voters, the second slowest of five, or the slowest if one is down
// or two can fail with their zone.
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

// failTogether returns the most voters in a zone whose loss leaves a majority, and at least 1.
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

// blame finds the largest share of an allowance. Scheduling delays are also a part of the measured fsyncs and
// rounds.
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

// Reason remembers why a session is stretched. A load leaves slow rounds and fsyncs in the measurements for a
// while, so a cause gives way only to a greater one, or after a calm time. The zero value knows none.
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
