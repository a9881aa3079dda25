// Package handover decides whether leadership moves, and to whom.
package handover

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
)

// Policy has the decisions of one term.
type Policy struct {
	budget *Budget

	reach       int                      // at the last tick
	betterSince map[uint64]time.Duration // by Raft ID
	lateSince   time.Duration

	successor uint64 // of the transfer in progress, or 0
	began     time.Duration
}

// NewPolicy returns the policy of a new leader.
func NewPolicy(budget *Budget) Policy {
	return Policy{budget: budget, betterSince: make(map[uint64]time.Duration)}
}

// WatchReach begins the comparison as soon as the leader loses a voter. A later report decides.
func (p *Policy) WatchReach(f *Facts, listened time.Duration) {
	for _, v := range f.Others {
		if f.Reach < p.reach && v.Reach > f.Reach {
			p.betterSince[v.ID] = cmp.Or(p.betterSince[v.ID], listened)
		}
	}
	p.reach = f.Reach
}

// CompareReach decides after a report whether its sender takes over, and whether that is forced.
func (p *Policy) CompareReach(f *Facts, from uint64, steady bool, listened, now time.Duration) (move, forced bool) {
	v := f.voter(from)
	if v == nil || !steady || v.Reach <= f.Reach || v.Behind || !f.couldLead(v) || mutation.Bug(mutation.KeepLeader) {
		delete(p.betterSince, from)
		return false, false
	}

	p.betterSince[from] = cmp.Or(p.betterSince[from], listened)
	switch better, next := listened-p.betterSince[from]-2*f.round(v), f.voter(p.successor); {
	case f.Reach < f.Majority && better >= moveDelays[0]:
		forced = true
	case next != nil && !next.Blocked, better < p.budget.delay(Links, now)+f.ProbeLead:
		return false, false
	default:
		p.budget.spend(Links, now)
	}
	clear(p.betterSince)
	return true, forced || v.Blocked
}

func (f *Facts) couldLead(v *Voter) bool { return v.Reach >= f.Majority && !v.Stopping }

// LeavesDisk reports whether the leader's disk is too slow.
func (p *Policy) LeavesDisk(f *Facts, now time.Duration) bool {
	return p.successor == 0 && f.Write >= timeouts.SlowWrite+p.budget.delay(Speed, now)+late.RaftRound*f.Peak
}

// LeavesProgram returns a voter that has had more time than the leader for a while, or 0.
func (p *Policy) LeavesProgram(f *Facts, now time.Duration) uint64 {
	i := slices.IndexFunc(f.Others, func(v Voter) bool {
		faster := !v.EarlierRelease && v.Delay <= f.Delay/4 && v.Distance <= f.Distance+f.Delay
		return faster && v.Verdict == verdict.Works && v.Reach >= f.Reach && f.couldLead(&v)
	})
	if f.Delay < timeouts.Tick || i < 0 || p.successor != 0 {
		p.lateSince = 0
		return 0
	}

	v := f.Others[i]
	p.lateSince = cmp.Or(p.lateSince, now)
	if now-p.lateSince < timeouts.Lasting+p.budget.delay(Speed, now)+2*late.RaftWrite*v.Election ||
		f.ShortestTTL < timeouts.Slowness(v.Election, 0) {
		return 0
	}
	return v.ID
}

// SpendSpeed charges a move away from a slow disk or a busy program.
func (p *Policy) SpendSpeed(now time.Duration) { p.budget.spend(Speed, now) }

// Transfer returns the successor of a transfer to a voter, or to any if to is 0. It returns 0 if there is none.
func (p *Policy) Transfer(f *Facts, to uint64, now time.Duration) uint64 {
	able := slices.DeleteFunc(slices.Clone(f.Others), func(v Voter) bool {
		return to != 0 && to != v.ID || v.Match == 0 || v.Verdict == verdict.Silent || v.Stopping
	})
	if len(able) == 0 {
		return 0
	}

	if p.successor == 0 {
		p.began = now
	}
	p.successor = slices.MaxFunc(able, func(a, b Voter) int {
		return cmp.Or(
			cmp.Compare(a.Verdict, b.Verdict),
			cmp.Compare(b.Delay/timeouts.Tick, a.Delay/timeouts.Tick),
			cmp.Compare(a.Match, b.Match),
			cmp.Compare(b.Silence, a.Silence),
		)
	}).ID
	return p.successor
}

// IsTransferring reports whether a transfer is in progress.
func (p *Policy) IsTransferring() bool { return p.successor != 0 }

// Prolong is called when raft has given a transfer up. It returns the successor if that gets longer.
func (p *Policy) Prolong(f *Facts, now time.Duration) uint64 {
	v := f.voter(p.successor)
	if v == nil || now-p.began >= timeouts.SlowWrite+f.round(v) || v.Silence >= timeouts.Election/2+f.round(v) {
		p.successor = 0
	}
	return p.successor
}
