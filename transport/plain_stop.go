package transport

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
)

// A stock socket cannot avoid a node that stops: it sends to each of its connections in turn. So the
// router works for as long as it can.

const (
	// quickCall is how long a routed call may take without being treated as slow in a stop.
	quickCall = 250 * time.Millisecond
	// lastAnswers limits how long an orderly stop waits until its last answers are written.
	lastAnswers = 40 * time.Millisecond
)

// finishRouting closes the router, and waits for its calls and for the clients to take their replies.
//
// Requests are refused while the last calls finish, so that time must be short. Whatever is slow
// therefore comes first, while the router is still open: clients with unread replies, for half of
// the time at most, and then slow functions.
func (m *Messenger) finishRouting(ctx context.Context) {
	reading, cancel := firstHalf(ctx, time.Hour)
	defer cancel()

	unread := map[*peerConn]int{}
	for _, c := range m.clientConns() {
		unread[c] = c.conn.Backlog()
	}
	behind := m.flush(reading, func(c *peerConn) bool { return c.isFromClient() && c.unflushed.isRecent(c) })
	stalled := slices.DeleteFunc(behind, func(c *peerConn) bool { return c.conn.Backlog() < unread[c] })

	slow := ctx
	if deadline, ok := ctx.Deadline(); ok {
		slow, cancel = context.WithDeadline(ctx, deadline.Add(-quickCall))
		defer cancel()
	}
	m.finishSlowCalls(slow)

	m.router.close(statusClosing, refuseRequests)
	m.awaitCalls(ctx, []*service{m.router}, m.drain.lingers.Load())
	m.flush(ctx, func(c *peerConn) bool { return c.unflushed.take(c) && !slices.Contains(stalled, c) })
}

// finishSlowCalls returns when the router has only calls of functions that have proved to be quick, or
// ctx ends. The router starts no further call of a slow function, which would prolong the stop.
func (m *Messenger) finishSlowCalls(ctx context.Context) {
	quick := map[function]bool{}
	for {
		calls := slices.DeleteFunc(m.routedCalls(), func(r *call) bool { return quick[r.function()] || r.answered.Load() })
		if len(calls) == 0 {
			return
		}

		slowAt, running := time.Now().Add(quickCall), slices.Clone(calls)
		finished := m.poll(ctx, func() bool {
			running = slices.DeleteFunc(running, func(r *call) bool { return r.answered.Load() })
			if time.Now().After(slowAt) {
				for _, r := range running {
					m.drain.slow.LoadOrStore(r.function(), true)
				}
			}
			return len(running) == 0
		})
		if !finished {
			return
		}
		for _, r := range calls {
			quick[r.function()] = !r.isTooSlow()
		}
	}
}

// isTooSlow reports whether a stop no longer routes the requests of a call's function.
func (c *call) isTooSlow() bool {
	d := &c.conn.m.drain
	if !d.announced.Load() {
		return false
	}
	_, slow := d.slow.Load(c.function())
	return slow
}

// routedCalls returns the router's calls, except those that DrainRequests has given up on.
func (m *Messenger) routedCalls() (calls []*call) {
	for _, c := range m.clientConns() {
		calls = append(calls, c.serving.all()...)
	}

	m.router.mu.Lock()
	defer m.router.mu.Unlock()
	return slices.DeleteFunc(calls, func(r *call) bool { return r.service != m.router || r.late != m.drain.lingers.Load() })
}

// dismissClients answers the requests that a drain has not finished, and tells SUB sockets that their
// publications end. It blocks for lastAnswers at most.
func (m *Messenger) dismissClients() {
	for _, c := range m.clientConns() {
		for _, r := range c.pacer.take(func(*call) bool { return true }) {
			r.dismiss(statusClosing, "")
		}
		for _, r := range c.serving.all() {
			if r.plain && !r.answered.Swap(true) {
				c.answerPlain(r, &outcome.Error{Err: ErrUnreachable, Outcome: outcome.Unknown, Hint: m.self.Name + " has stopped"})
			}
		}
		c.reportLoss(LagError{Peer: m.self.Name})
		c.sendLosses()
	}

	ctx, cancel := context.WithTimeout(context.Background(), lastAnswers)
	defer cancel()
	m.flush(ctx, (*peerConn).isFromClient)
}

// isFromClient reports whether the other end is not a node.
func (c *peerConn) isFromClient() bool { return c.remote.Name == "" }

func (m *Messenger) clientConns() []*peerConn {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.connsLocked((*peerConn).isFromClient)
}
