package election

import (
	"math"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Never is longer than any time-out.
const Never time.Duration = math.MaxInt64

const (
	// patientTime is how long a late heartbeat suspends a short timeout.
	patientTime = 10 * time.Second
	// tickParts is one tick of raft. All numbers up to 8 divide it.
	tickParts = 840
	// minSteps is the least number of steps in an election timeout, however late they come.
	minSteps = timeouts.ElectionTicks / timeouts.HeartbeatTicks
	// timeoutsPerTTL leaves two thirds of a session to its last renewal and to the election, after the two
	// timeouts for which raft may wait.
	timeoutsPerTTL = 6
	// maxResponse is the answer time that leads to timeouts.MaxElection.
	maxResponse = timeouts.MaxElection * 2 / 5
)

// Role says what a member waits for.
type Role int

// The roles.
const (
	Follower   Role = iota // for a heartbeat
	Leader                 // for the answers of a majority
	Leaderless             // for the end of an election
	Voting                 // the same, while its own vote is not on disk yet
)

// Facts are what a member knows at one step of its Raft loop.
type Facts struct {
	Role Role
	Term uint64
	// Hop is the scheduling delay between this node and its leader, or the voters if it has none.
	Hop time.Duration
	// Others is the scheduling delay and fsync of the fastest majority that this node can form without its
	// leader, or Never.
	Others time.Duration
	// ShortestTTL is one on which the sessions of all nodes can rely.
	ShortestTTL time.Duration
}

// Timer decides when raft's ticks happen. Raft counts them: a follower that hears nothing for its
// election timeout campaigns, and a leader that hears nothing from a majority steps down. If answers
// take longer than that, no leader stays. So ticks are rarer where a majority is slow.
type Timer struct {
	// own is this node's configured election timeout. leaders is the timeout that the leader has
	// announced in the term leadersTerm.
	own, leaders time.Duration
	leadersTerm  uint64
	// patientUntil is the time until which the default timeout replaces a shorter one.
	patientUntil time.Duration

	// response is how long a majority takes to answer the leader.
	response time.Duration
	// redials: a connection was lost, and no heartbeat has been measured since. The next one takes
	// up to three round trips longer.
	redials bool
	// since is when the leader was lost, or when a member has reconnected since.
	since time.Duration

	parts    int           // the progress towards raft's next tick, which is due at tickParts
	stepped  time.Duration // the last step
	nextTick time.Duration // of the replica
}

// NewTimer returns the timer for a configured election timeout, which is timeouts.Election at most.
func NewTimer(timeout, now time.Duration) Timer { return Timer{own: timeout, since: now} }

// Setting returns the configured election timeout.
func (t *Timer) Setting() time.Duration { return t.own }

// Step returns the interval of the Raft loop's ticker, which is a tick of a leader's raft.
func (t *Timer) Step() time.Duration { return t.own / timeouts.ElectionTicks }

// RaftTicks returns the election timeout in raft's configuration.
func (t *Timer) RaftTicks() int { return int(timeouts.Election / t.Step()) }

// Response returns how long a majority takes to answer the leader.
func (t *Timer) Response() time.Duration { return t.response }

// SetResponse takes that time from a heartbeat or its answer.
func (t *Timer) SetResponse(d time.Duration) { t.response, t.redials = limit(d, late.Max), false }

// SetLeaders takes the configured election timeout of the leader of a term.
func (t *Timer) SetLeaders(timeout time.Duration, term uint64) {
	t.leaders, t.leadersTerm = timeout, term
}

// NoteGap takes the time between two heartbeats. One that was too late for a short timeout, and in time
// for the default, suspends the short one. Otherwise each leader is deposed before it has measured such
// delays.
func (t *Timer) NoteGap(gap, now time.Duration) {
	if gap > t.own && gap < timeouts.Election && !mutation.Bug(mutation.StayImpatient) {
		t.patientUntil = now + patientTime
	}
}

// Redial notes that a connection was closed.
func (t *Timer) Redial() { t.redials = true }

// LeaderLost takes the last facts about a leader. Its share of the response does not slow the next
// campaigns.
func (t *Timer) LeaderLost(f Facts, now time.Duration) {
	_, t.response = t.needed(f)
	t.since = now
}

// Connected notes a new connection to a member. There may be a majority now, so elections are fast again.
func (t *Timer) Connected(now time.Duration) { t.since = now }

// Timeout returns the present election timeout. Raft campaigns after one to two of them.
func (t *Timer) Timeout(f Facts, now time.Duration) time.Duration {
	hop, response := t.needed(f)

	switch f.Role {
	case Leader:
		ratio := t.stretch(timeouts.Election, t.heartbeat(t.response), 0) / timeouts.Election
		return ratio * time.Duration(t.RaftTicks()) * t.Step()
	case Voting:
		return Never
	case Leaderless:
		timeout := t.stretch(t.own, t.response, now-t.since)
		return f.withinSessions(timeout+late.RaftRound*hop, timeout+late.RaftRound*f.Hop)
	}

	// The leader's heartbeats are only as frequent as its own setting requires.
	timeout := timeouts.Election
	if t.leadersTerm == f.Term && now >= t.patientUntil {
		timeout = max(t.own, t.leaders)
	}
	generous := t.stretch(timeout, t.heartbeat(t.response), 0) + late.RaftRound*f.Hop

	// The response includes the delays, once it has been measured with them.
	least := max(t.stretch(timeout, t.heartbeat(response), 0), timeout+late.RaftRound*hop)
	return f.withinSessions(least, generous)
}

// withinSessions chooses between the timeout that an election needs and one that allows for all late voters.
func (f Facts) withinSessions(least, generous time.Duration) time.Duration {
	return min(generous, max(least, f.ShortestTTL/timeoutsPerTTL))
}

// needed returns the scheduling delay and the response of the voters that an election needs. A punctual
// majority needs no late node.
func (t *Timer) needed(f Facts) (hop, response time.Duration) {
	if !timeouts.IsPunctual(f.Others, f.Hop) {
		return f.Hop, t.response
	}
	return f.Others, max(0, t.response-late.RaftRound*(f.Hop-f.Others))
}

// heartbeat returns how long the next heartbeat may take.
func (t *Timer) heartbeat(response time.Duration) time.Duration {
	if t.redials {
		return 2 * response
	}
	return response
}

// stretch lengthens a timeout when a round takes almost half of it. It also grows with the time
// without a leader, because elections fail if votes take longer.
func (t *Timer) stretch(timeout, round, leaderless time.Duration) time.Duration {
	n := 1 + round/(timeout*2/5) + leaderless/(2*timeout)
	return min(n*timeout, max(timeouts.MaxElection, t.response*5/2))
}

// Advance takes one step, and returns how many ticks raft gets. delay is this node's scheduling delay. A
// late node has few steps, so each counts for the time that has passed.
func (t *Timer) Advance(timeout, delay, now time.Duration) (ticks int) {
	passed := max(t.Step(), min(now-t.stepped, delay))
	t.stepped = now

	whole := tickParts * time.Duration(t.RaftTicks())
	t.parts += int(min(whole*passed/timeout, whole/minSteps))
	ticks, t.parts = t.parts/tickParts, t.parts%tickParts
	return ticks
}

// TickIsDue reports whether a step is also a tick of the replica.
func (t *Timer) TickIsDue(now time.Duration) bool {
	if t.Step() < timeouts.Tick && now+t.Step()/2 < t.nextTick {
		return false
	}
	if t.nextTick += timeouts.Tick; t.nextTick < now {
		t.nextTick = now + timeouts.Tick
	}
	return true
}

// Estimate returns how long a member takes to answer, after another sample. It follows slow samples at
// once and fast ones gradually. hop is the scheduling delay between the two nodes.
func Estimate(estimate, sample, hop time.Duration) time.Duration {
	sample = limit(sample, hop)
	return max(sample, estimate-(estimate-sample)/4)
}

func limit(response, hop time.Duration) time.Duration {
	return min(response, maxResponse+late.RaftRound*hop)
}
