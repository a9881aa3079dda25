package election

import (
	"cmp"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
)

const (
	// stagger is the minimum time between the campaigns of two voters. Voters that campaign at the
	// same time split the vote.
	stagger = 15 * time.Millisecond
	// maxCampaigns limits the number of early campaigns, which do not wait for raft's election
	// timeout. After the last of them, that timeout applies again.
	maxCampaigns = 12
)

// Campaign makes a voter campaign early: at its start, and after a crash of the leader or a split vote
// (S15). The zero value has no campaign planned.
type Campaign struct {
	term     uint64 // the term whose leader is missing
	attempts int
	// outranked means that this node has met a better rival (see Meet) since it last asked for
	// votes or pre-votes.
	outranked bool
}

// Standing is the situation of a member in an election.
type Standing struct {
	Term      uint64
	HasLeader bool
	Unsynced  bool          // the member's log, term or vote is not on disk yet
	Response  time.Duration // see [Timer.Response]
	Winnable  bool          // the reachable voters are a majority, even if one of them is a rival candidate
	Hop       time.Duration // the scheduling delay within which a majority of the voters answers
}

// headStart returns how long one campaign can run before the next campaign begins.
func (s Standing) headStart() time.Duration { return max(stagger, s.Response) }

// Plan says what a member does next. Each plan replaces the member's former plan.
type Plan struct {
	Campaign bool // campaign at once
	// The caller calls [Campaign.Due] after Wait plus a random part of Jitter, unless Wait is
	// Never.
	Wait, Jitter time.Duration
}

// Candidate is a voter that asks for votes or pre-votes, with the term and index of its last entry.
type Candidate struct{ ID, LastTerm, LastIndex uint64 }

// CompareLog returns a positive number if c has a newer log than other, and a negative number if c
// has an older log.
func (c Candidate) CompareLog(other Candidate) int {
	return cmp.Or(cmp.Compare(c.LastTerm, other.LastTerm), cmp.Compare(c.LastIndex, other.LastIndex))
}

// InTurn plans this node's campaign. The voters campaign one after another, in the order of their
// IDs. crashed is the former leader, which has no turn, or 0 at a start.
func (c *Campaign) InTurn(s Standing, v Voters, crashed uint64) Plan {
	others := slices.DeleteFunc(slices.Sorted(slices.Values(v.Incoming)), func(id uint64) bool { return id == crashed })
	rank := slices.Index(others, v.Self)
	if rank < 0 {
		return Plan{Wait: Never}
	}
	return c.begin(s, time.Duration(rank)*s.headStart())
}

// Meet notes a rival that campaigns for the same term. The candidate with the newer log is the
// better one. With equal logs, the lower ID wins.
func (c *Campaign) Meet(self, rival Candidate) {
	c.outranked = c.outranked || cmp.Or(rival.CompareLog(self), cmp.Compare(self.ID, rival.ID)) > 0
}

// Split is called after Meet if both candidates have voted for themselves. The better candidate
// campaigns again. It first waits until neither candidate can still win the current election. If it
// campaigned sooner, it could depose a winner of that election.
func (c *Campaign) Split(s Standing) Plan {
	if c.outranked {
		return Plan{Wait: Never}
	}

	wait := s.headStart()
	if s.Winnable { // the remaining voters may be slower than the last measured response
		wait = max(wait, late.RaftRound*s.Hop)
	}
	return c.begin(s, wait+stagger)
}

// GivesWay reports whether this node must ignore the pre-votes that it gets, because it has met a
// better rival.
func (c *Campaign) GivesWay() bool { return c.outranked }

// Asked notes that this node has sent a request for a vote or a pre-vote.
func (c *Campaign) Asked() { c.outranked = false }

func (c *Campaign) begin(s Standing, wait time.Duration) Plan {
	c.term, c.attempts = s.Term, 0
	return Plan{Wait: wait}
}

// Due is called when the wait of a plan is over, and returns the next plan. The node campaigns
// repeatedly until an election begins, because voters that have not noticed the crash ignore the
// first attempts. The pauses grow, and no attempt interrupts a vote that is being written.
func (c *Campaign) Due(s Standing) Plan {
	switch {
	case s.Term != c.term, c.attempts >= maxCampaigns, s.HasLeader && c.attempts > 0:
		return Plan{Wait: Never}
	case s.Unsynced:
		return Plan{Wait: s.headStart()}
	}

	pause := s.headStart() << min(c.attempts/2, 5)
	c.attempts++
	return Plan{Campaign: true, Wait: pause, Jitter: 3 * pause}
}
