package consensus

import (
	"time"

	"github.com/kith-go/kith/internal/raft/consensus/session"
)

// agreedClock estimates agreed time (S17): the latest one that was applied, advanced by this node's
// own clock. A leader proposes what its estimate shows, so a change of leader costs no time.
type agreedClock struct {
	base  uint64        // agreed time, in milliseconds
	at    time.Duration // the clock at base
	heard uint64        // the last agreed time that was applied
	term  uint64        // in which heard was proposed, 0 if that is unknown
}

func (c *agreedClock) now(clock time.Duration) uint64 {
	return c.base + uint64(max(0, clock-c.at)/time.Millisecond)
}

// update takes the time and the term of an applied entry or of a snapshot. own means that this node
// leads in that term.
func (c *agreedClock) update(agreed, term uint64, own bool, clock time.Duration) {
	if agreed == c.heard {
		return
	}

	var adopt bool
	switch {
	case own: // a leader must not fall behind by the time that its entries take
		adopt = agreed > c.now(clock)
	case term != c.term: // a leader that has restarted has not counted the outage, and this node may have
		adopt = true
	default: // an old time has arrived late, unless different clock rates can be the reason (S11)
		drift := uint64(max(0, float64(clock-c.at)*2*session.ClockError) / float64(time.Millisecond))
		adopt = agreed+drift >= c.now(clock)
	}

	c.heard, c.term = agreed, term
	if adopt {
		c.base, c.at = agreed, clock
	}
}

// startAgreedTime begins the estimate at the time of the first state, before that has readers.
func (c *core) startAgreedTime() {
	c.agreedTime = agreedClock{base: c.machine.Time(), at: c.clock(), heard: c.machine.Time()}
	c.machine.EstimateTimeWith(c.estimatedTime)
}

// followAgreedTime updates the estimate after each entry or snapshot. mu and raftMu are held.
func (c *core) followAgreedTime() {
	term := c.machine.Term()
	c.agreedTime.update(c.machine.Time(), term, c.lead == c.id && c.term == term, c.clock())
}

// estimatedTime returns the present agreed time. mu or raftMu is held.
func (c *core) estimatedTime() uint64 { return c.agreedTime.now(c.clock()) }

// minTimeInterval is the shortest interval, in milliseconds, between entries that only record
// agreed time.
const minTimeInterval = 10_000

// timeEntryDue reports whether the leader must propose an entry for the sake of agreed time alone:
// because a key expires, or to record the time, which only the nodes' memory has otherwise. due is
// when the first key expires. If all nodes restart at once, that key lives longer by an eighth of
// its remaining time, or by minTimeInterval. Without keys that expire there are no such entries.
func timeEntryDue(recorded, now, due uint64) bool {
	return due <= now || now-min(now, recorded) >= max(minTimeInterval, (due-recorded)/8)
}
