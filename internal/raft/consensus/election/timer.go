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
	// tickParts is the number of fractions into which a tick of raft is divided. It is divisible by
	// all numbers up to 8.
	tickParts = 840
	// minSteps is the minimum number of steps in an election timeout, even if the steps are
	// delayed.
	minSteps = timeouts.ElectionTicks / timeouts.HeartbeatTicks
	// timeoutsPerTTL limits the timeout to a sixth of the shortest session. Raft may wait for two
	// timeouts, which leaves two thirds of the TTL for the last renewal and the election.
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
	Voting                 // for the end of an election, while its own vote is not on disk yet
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
	// ShortestTTL is a lower bound for the TTLs of the sessions of all nodes.
	ShortestTTL time.Duration
}

// Timer decides when raft's ticks happen. Raft counts them: a follower that hears nothing for its
// election timeout campaigns, and a leader that hears nothing from a majority steps down. If
// answers always took longer than that, no leader could stay in office. So the timer ticks less
// often while a majority is slow.
type Timer struct {
	// own is this node's configured election timeout. leaders is the timeout that the leader has
	// announced in the term leadersTerm.
	own, leaders time.Duration
	leadersTerm  uint64
	// patientUntil is the time until which the default timeout replaces a shorter one.
	patientUntil time.Duration

	// response is how long a majority takes to answer the leader.
	response time.Duration
	// redials means that a connection was lost, and no heartbeat has been measured since. The next
	// heartbeat takes up to three round trips longer.
	redials bool
	// since is when the leader was lost or, if that is later, when a member last reconnected.
	since time.Duration

	parts    int           // the progress towards raft's next tick, which is due at tickParts
	stepped  time.Duration // the last step
	nextTick time.Duration // when the replica's next tick is due
}

// NewTimer returns the timer for a configured election timeout, which is timeouts.Election at most.
func NewTimer(timeout, now time.Duration) Timer { return Timer{own: timeout, since: now} }

// Setting returns the configured election timeout.
func (t *Timer) Setting() time.Duration { return t.own }

// Step returns the interval of the Raft loop's ticker. On a leader, each step is normally one tick
// of raft.
func (t *Timer) Step() time.Duration { return t.own / timeouts.ElectionTicks }

// RaftTicks returns the election timeout in raft's configuration.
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
// deposed before it could measure such delays.
func (t *Timer) NoteGap(gap, now time.Duration) {
	if gap > t.own && gap < timeouts.Election && !mutation.Bug(mutation.StayImpatient) {
		t.patientUntil = now + patientTime
	}
}

// Redial notes that a connection was closed.
func (t *Timer) Redial() { t.redials = true }

// LeaderLost is called with the last facts about a leader that is gone. It removes that leader's
// scheduling delay from the response, so that the next campaigns are not slowed by it.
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

// withinSessions chooses a timeout between least, which an election needs, and generous, which
// allows for all busy voters. It takes the longest one that the shortest session permits.
func (f Facts) withinSessions(least, generous time.Duration) time.Duration {
	return min(generous, max(least, f.ShortestTTL/timeoutsPerTTL))
}

// needed returns the scheduling delay and the response of the voters that an election needs. If a
// majority is not busy, the delay of the busy node does not count.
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

// Advance takes one step, and returns how many ticks raft gets. delay is this node's scheduling
// delay. A busy node misses steps, so a step counts for the time that has actually passed, up to
// that delay.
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
