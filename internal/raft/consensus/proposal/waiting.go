package proposal

import (
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtype"
)

const (
	// maxWaiting limits the calls in each of a node's two queues, and maxCallBytes limits the size
	// of the commands that are waiting or in flight. Beyond these limits, calls fail with
	// ErrOverloaded.
	maxWaiting   = 8192
	maxCallBytes = 64 << 20
	// maxNumbers limits the range of sequence numbers in use. The state machine recognises repeated
	// commands in a range that is at least as large (S8). Only urgent calls get the last
	// reservedNumbers.
	maxNumbers      = 8192
	reservedNumbers = 2048
)

// Class says how a command is treated under load.
type Class uint8

const (
	// Data commands change keys and events. They wait for the window.
	Data Class = iota
	// Control commands change sessions, locks, groups and the cluster. Small control commands are
	// urgent: they overtake all other commands, and need no room in the window.
	Control
	// Release commands are urgent, and never refused. They give something up, or keep a session.
	Release
)

// ClassOf returns the class of a command.
func ClassOf(cmd *statepb.Command) Class {
	switch cmd.GetOp().(type) {
	case *statepb.Command_Txn, *statepb.Command_Fire:
		return Data
	case *statepb.Command_Leave, *statepb.Command_EndSession, *statepb.Command_SetSessionTtl:
		return Release
	}
	return Control
}

// share identifies a group of calls that wait in one line. Urgent calls have the zero share.
type share struct {
	client string
	class  Class
	large  bool
}

// waiting contains the calls that have no sequence number yet. They were never sent, so they can
// be withdrawn. They are concurrent, so they can be sent in any order.
type waiting struct {
	urgent, shared fair.Queue[share, *Call]
	since          time.Time // when shared was last empty
	totals         kithtype.WriteQueue
}

func (w *waiting) len() int { return w.urgent.Len() + w.shared.Len() }

func (w *waiting) queueOf(c *Call) *fair.Queue[share, *Call] {
	if c.urgent {
		return &w.urgent
	}
	return &w.shared
}

var errFull = fmt.Errorf("%w: too many writes wait on this node (limits: %d, %d MiB)",
	outcome.ErrOverloaded, maxWaiting, maxCallBytes>>20)

// Add queues a command for a client. It does not copy the command, and may read it until the call
// is done or abandoned. The call fails with outcome.ErrTooLarge, with the error of Close, or with
// outcome.ErrOverloaded if the queue is or becomes full while this client has the largest share of
// it.
func (p *Pending) Add(command Command, class Class, client string) *Call {
	size := command.SizeVT()
	large := size > SmallBytes
	c := &Call{command: command, done: make(chan struct{}), urgent: class == Release || class == Control && !large}
	if size > MaxCommandBytes {
		c.fail(fmt.Errorf("%w: the command has %d bytes, the limit is %d", outcome.ErrTooLarge, size, MaxCommandBytes))
		return c
	}

	c.item = fair.Item[share, *Call]{Value: c, Size: size, Arrived: time.Now()}
	if !c.urgent {
		c.item.Lane = share{client, class, large}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil {
		c.fail(p.closed)
		return c
	}

	w := &p.waiting
	if w.shared.Len() == 0 {
		w.since = c.item.Arrived
	}
	q := w.queueOf(c)
	q.Push(&c.item)

	if c.urgent {
		if class != Release && q.Len() > maxWaiting {
			w.refuse(c)
		}
		return c
	}
	room := maxCallBytes - p.window.bytes
	for it := q.Excess(maxWaiting, room); it != nil; it = q.Excess(maxWaiting, room) {
		w.refuse(it.Value)
	}
	return c
}

func (w *waiting) refuse(c *Call) {
	w.queueOf(c).Remove(&c.item)
	w.totals.Refused++
	c.fail(errFull)
}

func (w *waiting) failAll(err error) {
	for _, q := range []*fair.Queue[share, *Call]{&w.urgent, &w.shared} {
		for now := time.Now(); q.Len() > 0; {
			it := q.Next(now)
			q.Remove(it)
			it.Value.fail(err)
		}
	}
}

// nextWaiting returns the next call to send, or nil if none may be sent now. mu is held.
func (p *Pending) nextWaiting(now time.Time) *Call {
	free := maxNumbers - (p.next - p.low)
	if it := p.waiting.urgent.Next(now); it != nil && free > 0 {
		return it.Value
	}
	if it := p.waiting.shared.Next(now); it != nil && free > reservedNumbers && p.window.Admits(it.Size) {
		return it.Value
	}
	return nil
}

// Synced is Window.Synced.
func (p *Pending) Synced(bytes int64, took time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.window.Synced(bytes, took)
}

// Stats describes the calls that wait.
func (p *Pending) Stats() kithtype.WriteQueue {
	p.mu.Lock()
	defer p.mu.Unlock()

	w, now := &p.waiting, time.Now()
	s := w.totals
	s.Waiting, s.WaitingBytes = w.len(), w.urgent.Bytes()+w.shared.Bytes()
	s.Delay = max(w.urgent.Delay(now), w.shared.Delay(now))
	return s
}

// IsOverloaded reports whether the queue has not been empty for the given period, although results
// keep arriving.
func (p *Pending) IsOverloaded(period time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting.shared.Len() > 0 && time.Since(p.waiting.since) >= period && time.Since(p.answered) < period
}
