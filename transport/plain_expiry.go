package transport

import (
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// expiry answers the plain requests of a connection at their deadlines, even if their handlers still
// run. It also settles the binary requests of a client then. It has one timer, for the earliest
// deadline, because a timer for each request makes requests an eighth slower.
type expiry struct {
	mu    sync.Mutex
	timer *time.Timer // nil before the first request
	at    time.Time   // when the timer fires; zero if it is not set
}

// expiryPause is the shortest time between two scans of the requests that remain.
const expiryPause = 10 * time.Millisecond

// expireAt makes expirePlain run at a deadline or earlier.
func (c *peerConn) expireAt(deadline time.Time) {
	e := &c.expiry
	e.mu.Lock()
	defer e.mu.Unlock()

	switch {
	case c.isClosed(), !e.at.IsZero() && !deadline.Before(e.at):
		return
	case e.timer == nil:
		e.timer = time.AfterFunc(time.Until(deadline), c.expirePlain)
	default:
		e.timer.Reset(time.Until(deadline))
	}
	e.at = deadline
}

// stop ends the timer, after the connection has closed.
func (e *expiry) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.timer != nil {
		e.timer.Stop()
	}
}

// expirePlain answers the requests whose deadlines have passed. It does not block.
func (c *peerConn) expirePlain() {
	c.expiry.mu.Lock()
	c.expiry.at = time.Time{}
	c.expiry.mu.Unlock()

	now := time.Now()
	for _, r := range c.serving.all() {
		switch {
		case r.deadline.IsZero():
		case r.deadline.After(now):
			c.expireAt(now.Add(max(r.deadline.Sub(now), expiryPause)))
		case r.service == c.m.router: // it then returns, and answers
			r.expire()
		case !r.plain: // the client measures the time itself
			r.settle()
		case !r.answered.Swap(true):
			err := &outcome.Error{Err: ErrTimedOut, Outcome: outcome.NotDone}
			if r.begun.Load() { // otherwise run will see the deadline, and refuse the request
				err.Outcome = outcome.Unknown
			}
			c.answerPlain(r, err)
			r.settle()
		}
	}
}
