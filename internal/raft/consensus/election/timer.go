package election

import (
	"math"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

// Never is longer than any time-out.
const Never time.Duration = math.MaxInt64

const (
	// patientTime is how long a follower uses the default timeout instead of a shorter one, after a
	// heartbeat has arrived late.
	patientTime = 10 * time.Second
	// tickParts is the number of fractions into which a tick of raft is divided. It is divisible by
	// all numbers up to 8.
	tickParts = 840
	// minSteps is the minimum number of steps (calls of Advance) in an election timeout, even if
	// the steps are delayed.
	minSteps = timeouts.ElectionTicks / timeouts.HeartbeatTicks
	// timeoutsPerTTL limits the timeout to a sixth of the shortest TTL of any session. Raft may
	// wait for two timeouts, which leaves two thirds of the TTL for the last renewal and the
	// election.
	timeoutsPerTTL = 6
	// maxResponse is the response time at which the election timeout reaches timeouts.MaxElection.
	maxResponse = timeouts.MaxElection * 2 / 5
)

// Role says what a member waits for.
type Role int

// The roles.
const (
	Follower   Role = iota // for a heartbeat
	Leader                 // for the answers of a majority
	Leaderless             // for the end of an election
	Voting                 // for the end of an election, while its own vote is not on disk yet
)

// Facts are what a member knows at one step of its Raft loop.
type Facts struct {
	Role Role
	Term uint64
	// Hop is the scheduling delay between this node and its leader. If there is no leader, Hop is
	// the delay between this node and the voters.
	Hop time.Duration
	// Others is the scheduling delay plus the fsync time of the fastest majority that this node can
	// form without its leader. It is Never if there is no such majority.
	Others time.Duration
	// ShortestTTL is a lower bound for the TTLs of the sessions of all nodes.
	ShortestTTL time.Duration
}

// Timer decides when raft's ticks happen. Raft measures its election timeout in ticks: a follower
// that hears nothing for that timeout campaigns, and a leader that hears nothing from a majority
// steps down. If answers always took longer than the timeout, every leader would be deposed. So the
// timer ticks less often while a majority is slow.
type Timer struct {
	// The field own is this node's configured election timeout. The field leaders is the leader's
	// timeout, which it has announced in the term leadersTerm.
	own, leaders time.Duration
	leadersTerm  uint64
	// patientUntil is the time until which the default timeout replaces a shorter one.
	patientUntil time.Duration

	// response is how long a majority takes to answer the leader.
	response time.Duration
	// redials means that a connection was lost, and no heartbeat has been measured after that loss.
	// The next heartbeat takes up to three round trips longer.
	redials bool
	// The field "since" holds the later of two moments: when the leader was lost, and when a member
	// last reconnected.
	since time.Duration

	parts    int           // the progress towards raft's next tick, which is due at tickParts
	stepped  time.Duration // the time of the last step
	nextTick time.Duration // when the replica's next tick is due
}

// NewTimer returns the timer for a configured election timeout, which is timeouts.Election at most.
func NewTimer(timeout, now time.Duration) Timer { return Timer{own: timeout, since: now} }

// Setting returns the configured election timeout.
func (t *Timer) Setting() time.Duration { return t.own }

// Step returns the interval of the Raft loop's ticker. On a leader, each step is normally one tick
// of raft.
func (t *Timer) Step() time.Duration { return t.own / timeouts.ElectionTicks }

// RaftTicks returns the election timeout for raft's configuration, as a number of raft's ticks.
func (t *Timer) RaftTicks() int { return int(timeouts.Election / t.Step()) }

// Response returns how long a majority takes to answer the leader.
func (t *Timer) Response() time.Duration { return t.response }

// SetResponse records the response time, from a heartbeat or its answer.
func (t *Timer) SetResponse(d time.Duration) { t.response, t.redials = limit(d, late.Max), false }

// SetLeaders records the election timeout with which the leader of a term is configured.
func (t *Timer) SetLeaders(timeout time.Duration, term uint64) {
	t.leaders, t.leadersTerm = timeout, term
}

// NoteGap records the time between two heartbeats. If the gap exceeds a short configured timeout,
// but not the default, the timer uses the default for a while. Otherwise every leader would be
// deposed before it could measure how slow its heartbeats are.
func (t *Timer) NoteGap(gap, now time.Duration) {
	if gap > t.own && gap < timeouts.Election && !mutation.Bug(mutation.StayImpatient) {
		t.patientUntil = now + patientTime
	}
}

// Redial notes that a connection was closed.
func (t *Timer) Redial() { t.redials = true }

// LeaderLost is called with the last facts about a leader that is gone. It subtracts that leader's
// scheduling delay from the recorded response time, so that the delay does not slow the next
// campaigns.
func (t *Timer) LeaderLost(f Facts, now time.Duration) {
	_, t.response = t.needed(f)
	t.since = now
}

// Connected notes a new connection to a member. The timeout grows while there is no leader (see
// Timer.stretch). Connected restarts that growth from zero, because this node might reach a
// majority now.
func (t *Timer) Connected(now time.Duration) { t.since = now }

// Timeout returns the current election timeout. Raft campaigns after one to two times this timeout.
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

	// The leader sends heartbeats only as often as the leader's configured timeout requires, so a
	// follower cannot use a shorter timeout than the leader.
	timeout := timeouts.Election
	if t.leadersTerm == f.Term && now >= t.patientUntil {
		timeout = max(t.own, t.leaders)
	}
	generous := t.stretch(timeout, t.heartbeat(t.response), 0) + late.RaftRound*f.Hop

	// A response that was measured under load already includes the scheduling delays. So take the
	// higher of the two timeouts, instead of adding the delays again.
	least := max(t.stretch(timeout, t.heartbeat(response), 0), timeout+late.RaftRound*hop)
	return f.withinSessions(least, generous)
}

// withinSessions returns the longest timeout in the range [least, generous] that the shortest TTL
// permits; see timeoutsPerTTL. The lower bound is the timeout that an election needs. The upper
// bound also allows for the scheduling delay of all busy voters.
func (f Facts) withinSessions(least, generous time.Duration) time.Duration {
	return min(generous, max(least, f.ShortestTTL/timeoutsPerTTL))
}

// needed returns the scheduling delay and the response time of those voters that must take part in
// an election. A busy node's delay does not count if the voters that are not busy form a majority.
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

// stretch lengthens a timeout if a round of messages takes almost half of the timeout. The result
// also grows with the time without a leader, because elections keep failing while votes take longer
// than the timeout.
func (t *Timer) stretch(timeout, round, leaderless time.Duration) time.Duration {
	n := 1 + round/(timeout*2/5) + leaderless/(2*timeout)
	return min(n*timeout, max(timeouts.MaxElection, t.response*5/2))
}

// Advance takes one step, and returns how many ticks raft gets. The argument delay is this node's
// scheduling delay. A busy node misses steps. So Advance counts the time that has actually passed
// since the last step, up to that delay.
func (t *Timer) Advance(timeout, delay, now time.Duration) (ticks int) {
	passed := max(t.Step(), min(now-t.stepped, delay))
	t.stepped = now

	whole := tickParts * time.Duration(t.RaftTicks())
	t.parts += int(min(whole*passed/timeout, whole/minSteps))
	ticks, t.parts = t.parts/tickParts, t.parts%tickParts
	return ticks
}

// TickIsDue reports whether the current step is also a tick of the replica, which ticks once per
// timeouts.Tick.
func (t *Timer) TickIsDue(now time.Duration) bool {
	if t.Step() < timeouts.Tick && now+t.Step()/2 < t.nextTick {
		return false
	}
	if t.nextTick += timeouts.Tick; t.nextTick < now {
		t.nextTick = now + timeouts.Tick
	}
	return true
}

// Estimate uses a new sample to update the estimate of a member's response time, and returns the
// result. The estimate rises to a slower sample at once, and falls towards a faster sample
// gradually. hop is the scheduling delay between the two nodes.
func Estimate(estimate, sample, hop time.Duration) time.Duration {
	sample = limit(sample, hop)
	return max(sample, estimate-(estimate-sample)/4)
}

func limit(response, hop time.Duration) time.Duration {
	return min(response, maxResponse+late.RaftRound*hop)
}
