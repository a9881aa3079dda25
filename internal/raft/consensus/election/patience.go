package election

import (
	"cmp"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Patience keeps a leader in its term when a majority does not answer, in case those voters are
// just busy (S22). Raft steps down after an election timeout without answers. But voters whose
// program has just become busy cannot report their scheduling delay in time. An election among
// these voters would take so long that all sessions end.
//
// So the leader first falls silent: raft gets no ticks, and therefore neither sends heartbeats nor
// steps down. To the other nodes, the leader seems to have stepped down, so voters that are not
// busy elect another leader. If the answers arrive after all, the leader resumes.
type Patience struct {
	// These fields count raft's ticks in this term.
	timeout, ticks int
	activeUntil    map[uint64]int // by Raft ID

	// These fields are reset when a majority answers.
	since time.Duration // when the leader fell silent, or 0
	spent bool          // raft may step down: there is evidence that the voters are not just busy
}

// Quorum is what a leader knows about its voters.
type Quorum struct {
	Voters
	// Connected says that a majority of the voters are connected. A voter counts only if its
	// connection has not been interrupted since its last answer.
	Connected bool
	// Hop is the scheduling delay between the leader and the voters.
	Hop time.Duration
}

// NewPatience returns the patience for one term, given [Timer.RaftTicks].
func NewPatience(raftTicks int) Patience {
	return Patience{timeout: raftTicks, activeUntil: make(map[uint64]int)}
}

// IsSilent reports whether the leader is silent. A silent leader must not send heartbeats, propose,
// serve reads or end sessions.
func (p *Patience) IsSilent() bool { return p.since != 0 }

// HasLostMajority reports whether the leader would have stepped down by now if Patience did not
// hold back raft's ticks.
func (p *Patience) HasLostMajority(hop, now time.Duration) bool {
	return p.IsSilent() && now-p.since >= timeouts.Election/2+hop
}

// IsActive reports whether a member has answered so recently that raft still counts it as active at
// the next tick.
func (p *Patience) IsActive(id uint64) bool { return p.ticks < max(p.activeUntil[id], p.timeout-1) }

// Answered notes the answer of a member in this term.
func (p *Patience) Answered(id uint64) { p.activeUntil[id] = p.ticks + p.timeout }

// Forget drops a member that has left the cluster.
func (p *Patience) Forget(id uint64) { delete(p.activeUntil, id) }

// Challenged notes a request for a pre-vote. A silent leader then steps down, because the candidate
// may need its vote.
func (p *Patience) Challenged() { p.spent = p.IsSilent() }

// Resume ends the silence if a majority is active. If the silence ends, Resume returns the duration
// to add to the deadlines of all sessions. Otherwise it returns 0.
func (p *Patience) Resume(v Voters, now time.Duration) (extension time.Duration) {
	if p.IsSilent() && v.IsMajority(p.IsActive) {
		extension = now - p.since + timeouts.Election
		p.since, p.spent = 0, false
	}
	return extension
}

// Tick reports whether raft gets its next tick.
func (p *Patience) Tick(q Quorum, now time.Duration) bool {
	if !p.spent && q.Connected && !q.IsMajority(p.IsActive) && !mutation.Bug(mutation.StepDownAtOnce) {
		if p.since = cmp.Or(p.since, now); now-p.since < timeouts.Stale+late.RaftRound*q.Hop {
			return false
		}
	}

	p.spent = p.IsSilent()
	p.ticks++
	return true
}
