package consensus

import (
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/session"
)

// agreedClock estimates agreed time (S17): the latest one that was heard, advanced by this node's
// own clock. A leader proposes what its estimate shows, so a change of leader costs no time.
type agreedClock struct {
	base  uint64        // agreed time, in milliseconds
	at    time.Duration // the clock at base
	heard uint64        // the last agreed time that was applied, or that a leader has stated
	term  uint64        // of the last leader whose time was adopted; see leader_time.go
}

func (c *agreedClock) now(clock time.Duration) uint64 {
	return c.base + uint64(max(0, clock-c.at)/time.Millisecond)
}

// update takes the time of an applied entry or of a snapshot. It ignores an old time, which comes
// from an entry that arrived late, unless different clock rates can be the reason (S11).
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

// readClock is the agreedClock by which reads show TTLs. It begins again with the first time of each
// term, because a leader that has restarted has not counted the outage, and this node may have.
type readClock struct {
	agreedClock
	term uint64 // 0 before the first state
}

// follow takes the time and the term of the state.
func (c *readClock) follow(agreed, term uint64, clock time.Duration) {
	if c.term == 0 || term != c.term && agreed != c.heard {
		*c = readClock{agreedClock{base: agreed, at: clock, heard: agreed}, term}
	}
	c.update(agreed, clock)
}

// attachReadClock gives the readers of a new state the time. mu is held, unless there are none yet.
func (c *core) attachReadClock() {
	c.readClock.follow(c.machine.Time(), c.machine.Term(), c.clock())
	c.machine.EstimateTimeWith(func() uint64 { return c.readClock.now(c.clock()) })
}

// minTimeInterval is the shortest interval, in milliseconds, between entries that only record
// agreed time.
const minTimeInterval = 10_000

// timeEntryDue reports whether the leader must propose an entry for the sake of agreed time alone:
// because a key expires, or to record the time, which only the nodes' memory has otherwise. due is
// when the first key expires, and led is how long this leader has led. Without keys that expire there
// are no such entries.
//
// A restart of all nodes loses the time since the last entry. That is at most minTimeInterval, or an
// eighth of both the key's remaining time and led. So time advances between frequent restarts, too.
func timeEntryDue(recorded, now, due, led uint64) bool {
	return due <= now || now-min(now, recorded) >= max(minTimeInterval, min(due-recorded, led)/8)
}
