package handover

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Move is a transfer of leadership to another voter.
type Move struct {
	Reason Reason
	To     uint64
	// Forced means that the election begins at once. A normal transfer waits until the voter has
	// the whole log, but over a broken link the log might never arrive. Forcing is safe: only a
	// candidate with all committed entries gets votes.
	Forced bool
}

// Policy decides on the moves of one leader during one term.
type Policy struct {
	budget *Budget
	// since records when each voter became better than the leader, for each reason.
	since map[comparison]time.Duration

	successor uint64 // the target of raft's transfer in progress, or 0
	began     time.Duration
}

type comparison struct {
	reason Reason
	voter  uint64
}

// NewPolicy returns the policy of a new leader.
func NewPolicy(budget *Budget) Policy { return Policy{budget: budget} }

// Decide returns the move that is due, if there is one. The leader calls it on each tick, and
// after each report from another node (links.Report).
func (p *Policy) Decide(f *Facts, now time.Duration) (move Move, ok bool) {
	// Do not interrupt a transfer that can still succeed. On slow disks, a transfer takes so long
	// that several reports arrive in the meantime, and each report causes a call of Decide.
	next := f.voter(p.successor)
	moving := next != nil && !next.Blocked && f.Reach >= f.Majority

	former := p.since
	p.since = nil
	for reason := range Requested {
		if to := best(f, p.compare(f, reason, former, now)); to.due && !ok && !moving {
			move, ok = Move{Reason: reason, To: to.ID, Forced: to.Blocked || f.Reach < f.Majority}, true
		}
	}
	return move, ok
}

// Reset forgets all comparisons. The leader calls it instead of Decide while Facts.IsSound is true.
func (p *Policy) Reset() { p.since = nil }

// compare returns the voters that are better than the leader for one reason. It records in p.since
// when each of these voters became better.
func (p *Policy) compare(f *Facts, reason Reason, former map[comparison]time.Duration, now time.Duration) (better []candidate) {
	rule := rules[reason]
	for i := range f.Others {
		v := &f.Others[i]
		if !canLead(v) || !rule.better(f, v) {
			continue
		}

		if p.since == nil {
			p.since = make(map[comparison]time.Duration)
		}
		key := comparison{reason, v.ID}
		p.since[key] = cmp.Or(former[key], now)
		better = append(better, candidate{v, now-p.since[key]-p.budget.delay(rule.account, now) >= rule.wait(f, v)})
	}
	return better
}

// Request returns a move to the best of the voters with the given IDs, or to the best of all voters
// if no IDs are given. It returns false if none of them can lead.
func Request(f *Facts, among ...uint64) (move Move, ok bool) {
	var able []candidate
	for i := range f.Others {
		if v := &f.Others[i]; canLead(v) && (len(among) == 0 || slices.Contains(among, v.ID)) {
			able = append(able, candidate{Voter: v})
		}
	}

	if len(able) == 0 {
		return Move{}, false
	}
	return Move{Reason: Requested, To: best(f, able).ID}, true
}

// Began records that a move has begun, and charges it to the budget.
func (p *Policy) Began(move Move, now time.Duration) {
	if move.Reason != Requested {
		p.budget.spend(rules[move.Reason].account, now)
		p.since = nil
	}
	if move.Forced {
		return
	}

	if p.successor == 0 {
		p.began = now
	}
	p.successor = move.To
}

// IsTransferring reports whether raft's transfer is in progress.
func (p *Policy) IsTransferring() bool { return p.successor != 0 }

// Prolong is called when raft's transfer has timed out. It returns the successor if the transfer
// should be tried again, and otherwise 0. A successor that still answers gets more time, because
// its disk might still be storing the last entries.
func (p *Policy) Prolong(f *Facts, now time.Duration) uint64 {
	if v := f.voter(p.successor); v == nil || !isPrompt(f, v) || now-p.began >= timeouts.SlowWrite+f.round(v) {
		p.successor = 0
	}
	return p.successor
}
