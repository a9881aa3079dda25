package transport

import (
	"sort"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
)

// lane holds the calls of one shard, or all calls of a handler without shards.
type lane struct {
	running int // calls that have begun and are not finished, including their answers
	waiting fifo[*call]

	order *fair.Order // nil until a call waits, because a handler may have many lanes
	// cancels is set if the last caller that gave up had announced no deadline.
	cancels bool
	// ordered is the number of waiting calls up to the last one-way message. These calls keep their
	// order, because the sender of a one-way message does not wait before it sends the next message.
	ordered int
}

// queueTimes is the history of a call that had to wait.
type queueTimes struct {
	queued  time.Time
	started time.Time // zero if its handler does not run
	left    time.Time // when the caller gave up; zero if it did not
}

func (l *lane) push(c *call) {
	if l.order == nil {
		l.order = new(fair.Order)
	}

	c.wait = &queueTimes{queued: time.Now()}
	l.waiting.push(c)
	if c.id == 0 {
		l.ordered = l.waiting.len()
	}
}

// learn reports to l.order how a queued call has ended: it was answered, or its caller gave up.
func (l *lane) learn(c *call) {
	switch {
	case !c.wait.left.IsZero():
		l.order.GaveUp(c.wait.queued, c.wait.started, c.wait.left)
		l.cancels = c.deadline.IsZero()
	case !c.wait.started.IsZero():
		l.order.Answered(c.wait.queued, c.wait.started, time.Now())
	}
}

// next returns the index of the call to serve. A canceled call at the front is never passed over,
// because refusing it takes no time.
func (l *lane) next(now time.Time) int {
	i := l.order.Next(l.waiting.len(), func(i int) time.Time { return l.waiting.at(i).wait.queued }, now)
	if i == 0 || l.ordered > 0 || l.waiting.peek().Err() != nil {
		return 0
	}
	return i
}

// takeAt removes and returns the call with index i.
func (l *lane) takeAt(i int, now time.Time) *call {
	c := l.waiting.removeAt(i)
	l.ordered = max(l.ordered-1, 0)
	if !c.overtaken && c.Err() == nil {
		c.wait.started = now
	}
	return c
}

// takeForward removes and returns the next call, and marks the calls before it as overtaken.
// Overtaken calls stay in the queue, because most of their callers give up soon, and that shows how
// long callers are willing to wait. They never run, so takeForward does not overtake a call whose
// deadline leaves it enough time.
func (l *lane) takeForward(now time.Time) *call {
	next := l.next(now)
	i := sort.Search(next, func(i int) bool { return !l.waiting.at(i).overtaken })
	for ; i < next && !l.isPatient(l.waiting.at(i)); i++ {
		l.waiting.at(i).overtaken = true
	}
	return l.takeAt(i, now)
}

// isPatient reports whether the caller of c is expected to wait until c has run.
func (l *lane) isPatient(c *call) bool {
	if c.deadline.IsZero() {
		return !l.cancels
	}
	return l.order.IsPatient(c.deadline.Sub(c.wait.queued))
}

// remove takes out the waiting calls that match, and returns them.
func (l *lane) remove(match func(*call) bool) (removed []*call) {
	ordered := l.ordered
	for i := range l.waiting.len() {
		c, _ := l.waiting.pop()
		if !match(c) {
			l.waiting.push(c)
			continue
		}

		c.wait.left = c.endedAt()
		l.learn(c)
		removed = append(removed, c)
		if i < ordered {
			l.ordered--
		}
	}
	return removed
}
