package transport

import (
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	// maxStarted is how many requests of one client's connection may be in progress.
	maxStarted = 1 << 10
	// callOverhead is about the memory of a request, beside its subject and body.
	callOverhead = 768
	// unknownShare is how many requests fit into the budget if their function has not replied yet.
	unknownShare = 128
	// pauseShare is the inverse of the part of the budget that waiting requests fill before the
	// connection is paused. They are read up to that point, so that their time limits apply, and
	// cancellations get through.
	pauseShare = 4
)

// pacer starts the requests of a client's connection no faster than the client reads the replies. So
// a reply can always be queued, and no handler waits for a client.
//
// The budget is Limits.Backlog. It covers the unread replies, and a charge for each request in
// progress: the request's own size and the recent size of its function's replies. Requests that do
// not fit wait, in order. They have a second budget of the same size.
type pacer struct {
	mu      sync.Mutex
	started int // the requests in progress
	charged int // the sum of their charges

	waiting  fifo[*call]
	held     int           // the memory of the waiting requests
	earliest time.Time     // no waiting request has an earlier deadline; zero if none has a deadline
	scanned  time.Time     // when takeExpired last looked at all requests
	wake     chan struct{} // wakes startWaiting; nil unless that runs
	resume   chan struct{} // closing it ends a pause; nil unless the connection is paused
}

// memory returns about how many bytes a request uses.
func (c *call) memory() int { return callOverhead + len(c.request.Subject) + len(c.request.Body) }

// serveClient starts a client's request, or makes it wait. It does not block.
func (c *peerConn) serveClient(h head, body []byte) error {
	plain := h.kind == kindPlainRequest
	var to target
	if plain {
		to = h.cutTarget()
	}

	var r *call
	s := c.m.services.find(h.subject)
	if s != nil {
		r = c.newCall(s.subject, h, body) // avoids a copy of the subject
	} else {
		r = c.newCall(string(h.subject), h, body)
	}
	r.plain, r.target = plain, to

	p := &c.pacer
	p.mu.Lock()
	starts := p.wake == nil && p.chargeLocked(r)
	waits := !starts && p.holdLocked(r)
	p.mu.Unlock()

	switch {
	case starts:
		return r.startForClient(s)
	case !waits:
		r.dismiss(statusOverloaded, fmt.Sprintf("more than %d bytes of this connection's requests wait", c.m.config.Limits.Backlog))
	}
	return nil
}

// startForClient passes a charged request on. The argument s is the service of its subject, or nil.
func (c *call) startForClient(s *service) error {
	switch {
	case c.plain:
		return c.startPlain(s)
	case s == nil || s.handler == nil:
		c.dismiss(statusNoHandler, "")
		c.settle()
		return nil
	case !c.deadline.IsZero():
		defer c.conn.expireAt(c.deadline) // deferred, so that the timer can find the request
	}
	return c.admit(s)
}

// dismiss answers a client's request that has not been passed to a service.
func (c *call) dismiss(s status, text string) {
	if c.plain {
		c.conn.answerPlain(c, decodeError(head{value: uint32(s)}, []byte(text)))
	} else {
		c.conn.refuse(kindError, c.id, s, text)
	}
}

// chargeLocked charges a request, if it fits into the budget. On an idle connection any request fits.
func (p *pacer) chargeLocked(r *call) bool {
	conn, budget := r.conn.conn, r.conn.m.config.Limits.Backlog
	r.replySize = r.conn.m.replySizes.find(r.function())
	charge := min(r.memory()+r.replySize.or(budget/unknownShare), math.MaxInt32)

	room := budget - p.charged - charge
	if p.started == 0 {
		room = max(room, 0)
	}
	if p.started == maxStarted || conn.Backlog() > room && conn.ClassBacklog(Ordinary)+conn.ClassBacklog(Bulk) > room {
		return false
	}

	p.started++
	p.charged += charge
	r.charge.Store(int32(charge))
	return true
}

// settle releases the charge of a client's request, after its answer has been queued, or when the
// client no longer waits for it. Otherwise one handler that hangs would block all functions for that
// client. It does nothing for other calls, or a second time.
func (c *call) settle() {
	charge := int(c.charge.Swap(0))
	if charge == 0 {
		return
	}

	p := &c.conn.pacer
	p.mu.Lock()
	defer p.mu.Unlock()
	p.started--
	p.charged -= charge
	if p.wake != nil {
		wakeup.Signal(p.wake)
	}
}

// holdLocked makes a request wait. It returns false if there is no room, which happens only if the
// engine cannot pause the connection. Only the engine's receiving goroutine may call it.
func (p *pacer) holdLocked(r *call) bool {
	c, budget := r.conn, r.conn.m.config.Limits.Backlog
	if p.held > budget/pauseShare && p.resume == nil {
		resume := make(chan struct{})
		if conn, ok := c.conn.(PausingConn); ok && conn.Pause(resume) {
			p.resume = resume
		} else if p.held > budget {
			return false
		}
	}

	p.waiting.push(r)
	p.held += r.memory()
	p.noteDeadlineLocked(r)
	if p.wake == nil {
		wake := make(chan struct{}, 1)
		p.wake = wake
		c.m.spawn(func() { c.startWaiting(wake) })
	}
	return true
}

func (p *pacer) noteDeadlineLocked(r *call) {
	if !r.deadline.IsZero() && (p.earliest.IsZero() || r.deadline.Before(p.earliest)) {
		p.earliest = r.deadline
	}
}

// startWaiting starts the waiting requests as room appears, and answers those whose time is over. It
// returns when none is left, or the connection has ended.
func (c *peerConn) startWaiting(wake <-chan struct{}) {
	var wait retryDelay
	for !c.isClosed() {
		for _, r := range c.pacer.takeExpired() {
			r.dismiss(statusExpired, "the request waited behind this connection's earlier requests and unread replies")
		}

		switch r, more := c.pacer.next(); {
		case r != nil:
			_ = r.startForClient(c.m.services.find([]byte(r.request.Subject))) // after an error, the ID is in use or the connection has ended
			wait = retryDelay{}
		case !more:
			return
		default:
			select {
			case <-wake:
			case <-wait.next():
			case <-c.closed:
			}
		}
	}
}

// next charges and returns the oldest waiting request, or nil if it does not fit. If more is false,
// startWaiting must return.
func (p *pacer) next() (r *call, more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.waiting.len() == 0 {
		p.wake = nil
	} else if p.chargeLocked(p.waiting.peek()) {
		r, _ = p.waiting.pop()
		p.releaseLocked(r)
	}
	return r, p.wake != nil
}

// releaseLocked notes that a request no longer waits.
func (p *pacer) releaseLocked(r *call) {
	p.held -= r.memory()
	if p.resume != nil && p.held <= r.conn.m.config.Limits.Backlog/pauseShare/2 {
		close(p.resume)
		p.resume = nil
	}
}

// takeExpired removes and returns the waiting requests whose deadlines have passed.
func (p *pacer) takeExpired() []*call {
	now := time.Now()
	p.mu.Lock()
	due := !p.earliest.IsZero() && !p.earliest.After(now) && now.Sub(p.scanned) >= expiryPause
	if due {
		p.scanned = now
	}
	p.mu.Unlock()
	if !due {
		return nil
	}
	return p.take(func(r *call) bool { return !r.deadline.IsZero() && !r.deadline.After(now) })
}

// take removes and returns the waiting requests that match.
func (p *pacer) take(match func(*call) bool) (taken []*call) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.earliest = time.Time{}
	for range p.waiting.len() {
		if r, _ := p.waiting.pop(); match(r) {
			p.releaseLocked(r)
			taken = append(taken, r)
		} else {
			p.waiting.push(r)
			p.noteDeadlineLocked(r)
		}
	}
	return taken
}

// cancel ends a request whose caller no longer waits.
func (c *peerConn) cancel(id uint64) {
	if r, ok := c.serving.find(id); ok {
		r.abandon()
		r.settle()
	} else if c.isFromClient() {
		for _, r := range c.pacer.take(func(r *call) bool { return r.id == id }) {
			r.dismiss(statusExpired, "the caller has gone")
		}
	}
}
