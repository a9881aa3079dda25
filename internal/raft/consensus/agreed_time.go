package consensus

import (
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/session"
)

// agreedClock estimates agreed time (S17): the latest time that this node has heard, advanced by
// its own clock. See leader_time.go for an overview.
type agreedClock struct {
	base  uint64        // agreed time, in milliseconds
	at    time.Duration // this node's clock at the moment of base
	heard uint64        // the last agreed time that was applied, or that a leader has stated
	term  uint64        // of the last leader whose time was adopted; see leader_time.go
}

func (c *agreedClock) now(clock time.Duration) uint64 {
	return c.base + uint64(max(0, clock-c.at)/time.Millisecond)
}

// update takes the time of an applied entry or of a snapshot. It ignores a time that is behind the
// estimate, because that entry has arrived late. But if clock drift can explain the difference, it
// steps back (S11).
func (c *agreedClock) update(agreed uint64, clock time.Duration) {
	if agreed == c.heard {
		return
	}
	c.heard = agreed
	if agreed+uint64(drift(clock-c.at)/time.Millisecond) >= c.now(clock) {
		c.base, c.at = agreed, clock
	}
}

// drift returns how much one node's clock can gain on another's in the elapsed time.
func drift(elapsed time.Duration) time.Duration {
	return time.Duration(max(0, float64(elapsed)*2*session.ClockError))
}

// readClock is the estimate from which reads compute remaining TTLs. It is reset by the first new
// time in each term, because this node may have counted an outage that a restarted leader has not
// counted.
type readClock struct {
	agreedClock
	term uint64 // 0 before the first state
}

// follow updates the clock from the time and the term of the state.
func (c *readClock) follow(agreed, term uint64, clock time.Duration) {
	if c.term == 0 || term != c.term && agreed != c.heard {
		*c = readClock{agreedClock{base: agreed, at: clock, heard: agreed}, term}
	}
	c.update(agreed, clock)
}

// attachReadClock connects a new state machine to the read clock. The caller holds mu, unless the
// state has no readers yet.
func (c *core) attachReadClock() {
	c.readClock.follow(c.machine.Time(), c.machine.Term(), c.clock())
	c.machine.EstimateTimeWith(func() uint64 { return c.readClock.now(c.clock()) })
}

// minTimeInterval is the shortest interval, in milliseconds, between entries that only record
// agreed time.
const minTimeInterval = 10_000

// timeEntryDue reports whether the leader must propose an entry only to advance agreed time.
// recorded is the time of the last entry, due is when the first key expires, and led is how long
// this leader has led. The caller does not ask if no key has a TTL.
//
// An entry is needed when a key expires. One is also needed now and then to record the time,
// because a restart of all nodes loses the time since the last entry. The interval is an eighth of
// the key's remaining time or of led, whichever is less, but at least minTimeInterval. The limit by
// led makes time advance even if the cluster restarts often.
func timeEntryDue(recorded, now, due, led uint64) bool {
	return due <= now || now-min(now, recorded) >= max(minTimeInterval, min(due-recorded, led)/8)
}
