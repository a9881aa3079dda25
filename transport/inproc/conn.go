package inproc

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/transport"
)

// conn is one end of a connection. What it sends waits in its queue until the goroutine of the other end takes it.
type conn struct {
	engine *Engine
	other  *conn
	remote transport.Remote
	ctx    context.Context // ends, with a cause, when this end notices the end of the connection
	end    context.CancelCauseFunc
	queued chan struct{} // signals that the queue is not empty
	closed chan struct{} // closed when run has returned

	mu      sync.Mutex
	queue   []parcel
	backlog [transport.Bulk + 1]int // bytes in the queue, by class
}

// parcel is a packet in transmission.
type parcel struct {
	head, body []byte
	class      transport.Class
	due        time.Time
	arrive     func() // if not nil, the parcel is not a packet but a hang-up, or a step of Flush
}

func newConn(e *Engine, r transport.Remote) *conn {
	c := &conn{engine: e, remote: r, queued: make(chan struct{}, 1), closed: make(chan struct{})}
	c.ctx, c.end = context.WithCancelCause(context.Background())
	return c
}

// Send implements transport.Conn. It copies the packets, as a real network does.
func (c *conn) Send(packets ...transport.Packet) error { return c.send(transport.Ordinary, packets...) }

// SendClass implements transport.ClassConn. Packets take no time to send, so none is overtaken.
func (c *conn) SendClass(class transport.Class, p transport.Packet) error { return c.send(class, p) }

func (c *conn) send(class transport.Class, packets ...transport.Packet) error {
	parcels, size := make([]parcel, len(packets)), 0
	due := time.Now().Add(c.engine.net.delay())
	for i, p := range packets {
		if p.Size() > c.engine.setup.MaxPacket {
			return transport.ErrTooLarge
		}
		size += p.Size()
		both := append(append(make([]byte, 0, p.Size()), p.Head...), p.Body...)
		parcels[i] = parcel{head: both[:len(p.Head):len(p.Head)], body: both[len(p.Head):], class: class, due: due}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.ctx.Err() != nil:
		return transport.ErrUnreachable
	case c.backlog[class] > 0 && c.backlog[class]+size > c.engine.setup.MaxBacklog:
		return transport.ErrFull
	}
	c.queue = append(c.queue, parcels...)
	c.backlog[class] += size
	wakeup.Signal(c.queued)
	return nil
}

// Backlog implements transport.Conn.
func (c *conn) Backlog() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.backlog[transport.Ordinary] + c.backlog[transport.Published] + c.backlog[transport.Bulk]
}

// ClassBacklog implements transport.ClassConn.
func (c *conn) ClassBacklog(class transport.Class) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.backlog[class]
}

// Flush implements transport.ClassConn.
func (c *conn) Flush() <-chan struct{} {
	done := make(chan struct{})
	c.afterQueue(func() { c.other.afterQueue(func() { close(done) }) })
	return done
}

// afterQueue has the other end call f when it has received the packets that are queued now.
func (c *conn) afterQueue(f func()) {
	p := parcel{due: time.Now().Add(c.engine.net.delay()), arrive: f}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.queue = append(c.queue, p)
	wakeup.Signal(c.queued)
}

// take returns the first packet of the queue if it is due, or how long that will take; 0 if
// the queue is empty. Packets do not overtake one another.
func (c *conn) take() (p parcel, wait time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return p, 0, false
	}
	if wait = time.Until(c.queue[0].due); wait > 0 {
		return p, wait, false
	}
	p, c.queue[0] = c.queue[0], p
	c.queue = c.queue[1:]
	c.backlog[p.class] -= len(p.head) + len(p.body)
	return p, 0, true
}

// hasDue reports whether take would return a packet.
func (c *conn) hasDue() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.queue) > 0 && time.Until(c.queue[0].due) <= 0
}

// deliver passes on the packets that are due, and returns how long the next one will take.
func (c *conn) deliver(to transport.Receiver) time.Duration {
	for {
		p, wait, ok := c.other.take()
		switch {
		case !ok:
			return wait
		case p.arrive != nil:
			p.arrive()
		default:
			to.Receive(p.head, p.body)
		}
	}
}

// run receives until this end notices that the connection has ended.
func (c *conn) run() {
	c.engine.awaitProcessor(c.engine.ctx)
	receiver := c.engine.setup.OnOpen(c, c.remote)
	var silence <-chan time.Time
	for {
		var queued <-chan struct{}
		var due <-chan time.Time
		ended := c.ctx.Done()
		path, changed := c.engine.net.path(c)
		switch path {
		case working:
			silence, queued = nil, c.other.queued
			if wait := c.deliver(receiver); wait > 0 {
				due = time.After(wait)
			}
		case silent:
			if silence == nil {
				silence = time.After(c.engine.net.options.Silence)
			}
		case paused:
			silence, ended = nil, nil
		}
		select {
		case <-queued:
		case <-due:
		case <-changed:
		case <-silence:
			c.end(errTimeout)
			c.other.end(errTimeout)
		case <-c.engine.ctx.Done():
			c.hangUp(transport.ErrClosed)
			receiver.Closed(context.Cause(c.ctx))
			return
		case <-ended:
			c.engine.awaitProcessor(c.engine.ctx)
			receiver.Closed(context.Cause(c.ctx))
			return
		}
		if path == working && c.other.hasDue() {
			c.engine.awaitProcessor(c.engine.ctx)
		}
	}
}

// hangUp closes the connection. The other end learns of that as it would of a packet, unless this
// machine has no power.
func (c *conn) hangUp(cause error) {
	c.end(cause)

	c.engine.net.mu.Lock()
	off := c.engine.off
	c.engine.net.mu.Unlock()
	if !off {
		c.afterQueue(func() { c.other.end(errHungUp) })
	}
}
