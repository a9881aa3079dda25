package handover

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/consensus/verdict"
)

// Reason says why leadership moves.
type Reason int

// The reasons, the most urgent first.
const (
	NoMajority Reason = iota
	FewerLinks
	SlowDisk
	Busy
	Requested
)

// rule is one row of the policy.
type rule struct {
	account Account
	// better reports whether a voter would lead better.
	better func(f *Facts, v *Voter) bool
	// wait returns how long it must have been better, beside the delay of the budget.
	wait func(f *Facts, v *Voter) time.Duration
}

// rules has the reasons that the leader finds by itself.
var rules = [Requested]rule{
	NoMajority: {
		account: free,
		better:  func(f *Facts, v *Voter) bool { return f.Reach < f.Majority && reachesMore(f, v) },
		wait:    outdated,
	},
	FewerLinks: {
		account: Links,
		better:  func(f *Facts, v *Voter) bool { return f.Reach >= f.Majority && reachesMore(f, v) },
		wait:    func(f *Facts, v *Voter) time.Duration { return outdated(f, v) + f.ProbeLead },
	},
	SlowDisk: { // saves the election that follows a stall
		account: Speed,
		better:  func(f *Facts, _ *Voter) bool { return f.Write >= timeouts.SlowWrite+late.RaftRound*f.Peak },
		wait:    func(*Facts, *Voter) time.Duration { return 0 },
	},
	Busy: { // each call of each node waits for the leader's scheduling delay
		account: Speed,
		better:  func(f *Facts, v *Voter) bool { return hasTime(f, v) && isNoWorse(f, v) },
		wait:    untilStretched,
	},
}

func reachesMore(f *Facts, v *Voter) bool {
	return v.Reach > f.Reach && v.Reach >= f.Majority && !v.Behind && !mutation.Bug(mutation.KeepLeader)
}

// outdated returns the age of a voter's count of links. A late voter counts one that has died for a round
// longer, and takes another to say so.
func outdated(f *Facts, v *Voter) time.Duration { return v.ReportAge + 2*f.round(v) }

func hasTime(f *Facts, v *Voter) bool {
	return !v.EarlierRelease && timeouts.IsPunctual(v.Delay, f.Delay)
}

// isNoWorse reports whether the links and the disk of a voter cost less than the leader's delay does.
func isNoWorse(f *Facts, v *Voter) bool {
	ownSync, gain := max(0, f.Sync-f.Delay), min(late.RaftRound*f.Delay, timeouts.SlowSync)
	return v.Verdict == verdict.Works &&
		v.Reach >= max(f.Reach, f.Majority) &&
		v.Distance <= f.Distance+f.Delay &&
		v.Sync <= min(ownSync+gain, timeouts.SlowWrite)
}

// untilStretched holds back an election that needs late voters, until the sessions outlast it.
func untilStretched(f *Facts, v *Voter) time.Duration {
	if f.ShortestTTL < timeouts.Slowness(v.Election, 0) {
		return math.MaxInt64
	}
	// A voter that has become as late at the same moment needs a round to say so.
	return max(timeouts.Lasting, late.RaftRound*f.Delay) + 2*late.RaftWrite*v.Election
}

// canLead reports whether a hand-over to a voter can begin. Raft accepts no proposals during one.
func canLead(v *Voter) bool { return v.Match > 0 && v.Verdict != verdict.Silent && !v.Stopping }

// isPrompt reports whether a voter has answered the latest heartbeats.
func isPrompt(f *Facts, v *Voter) bool { return v.Silence < timeouts.Election/2+f.round(v) }

// cost says how much a voter would slow the cluster, in ticks. All calls wait for a leader that is late or far,
// and only its own for its disk.
func cost(f *Facts, v *Voter) uint64 {
	distance := max(v.Distance, v.Response-f.round(v))
	return timeouts.Ticks(late.RaftRound*(v.Delay+distance) + max(0, v.Sync))
}

// candidate is a voter that may take over, now if it is due.
type candidate struct {
	*Voter
	due bool
}

// best is the ranking of successors. It prefers a better one that is not due to a second move.
func best(f *Facts, all []candidate) candidate {
	if len(all) == 0 {
		return candidate{}
	}
	return slices.MaxFunc(all, func(a, b candidate) int {
		return cmp.Or(
			cmp.Compare(a.Verdict, b.Verdict),
			falseFirst(isPrompt(f, a.Voter), isPrompt(f, b.Voter)),
			cmp.Compare(a.Reach, b.Reach),
			cmp.Compare(cost(f, b.Voter), cost(f, a.Voter)),
			falseFirst(a.due, b.due),
			cmp.Compare(a.Match, b.Match),
			cmp.Compare(b.Silence, a.Silence),
		)
	})
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
