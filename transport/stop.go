package transport

import (
	"context"
	"sync/atomic"
	"time"
)

// Drain finishes the work that this node has accepted, and returns when that is done or ctx ends.
//
// It refuses requests and streams that have not begun: their callers get ErrUnreachable with the
// outcome NotDone, and can ask another peer. For Send, the peers treat this node as down. Drain then
// waits for the running handlers of requests, for the messages from Send that are queued or on their
// way, and until the peers have received this node's replies, messages and publications.
//
// Calls by this node continue to work until Close. Drain may be called again, to wait for those.
func (m *Messenger) Drain(ctx context.Context) {
	m.draining.Store(true)
	m.services.close(refuseRequests)
	for _, c := range m.allConns() {
		c.announceDrain()
	}

	m.flush(ctx, func(c *peerConn) bool { return c.gotOneWay.take(c) })
	m.services.close(refuseNew)
	m.awaitHandlers(ctx)
	m.flush(ctx, func(c *peerConn) bool { return c.unflushed.take(c) })
}

// recentUse is how long after its last use a connection with an empty backlog may still have data in
// the kernel or on the link. Drain skips the others, so that a silent peer does not delay it.
const recentUse = 30 * time.Second

// lastUse records when a connection was last used in some way. The zero value means never.
type lastUse struct{ recentUntil atomic.Int64 } // on the clock of Messenger.uptime

func (u *lastUse) note(m *Messenger) { u.recentUntil.Store(int64(m.uptime() + recentUse)) }

// take forgets the use, and reports whether its data may still be on the way.
func (u *lastUse) take(c *peerConn) bool {
	until := time.Duration(u.recentUntil.Swap(0))
	return until > c.m.uptime() || until > 0 && c.conn.Backlog() > MaxHead // more than the announcement
}

// announceDrain asks a node that has dialed this one to send no more one-way messages. The packet is
// an error that belongs to no request, which releases before 0.7.0 ignore.
func (c *peerConn) announceDrain() {
	if !c.remote.Dialed && c.remote.Name != "" {
		c.sendFromReceiver(packet{kind: kindError, value: uint32(statusClosing)})
	}
}

// flush waits for a round trip behind the packets of each connection that matches.
func (m *Messenger) flush(ctx context.Context, match func(*peerConn) bool) {
	pending := map[*peerConn]<-chan struct{}{}
	for _, c := range m.allConns() {
		if match(c) {
			pending[c] = c.conn.Flush()
		}
	}

	for c, done := range pending {
		select {
		case <-done:
		case <-c.closed:
		case <-ctx.Done():
		}
	}
}

func (m *Messenger) awaitHandlers(ctx context.Context) {
	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	for m.services.busy() {
		select {
		case <-poll.C:
		case <-ctx.Done():
			return
		}
	}
}

// Running returns the sorted subjects whose handlers are running, for requests or streams. It omits
// handlers that Unhandle has removed.
func (m *Messenger) Running() (subjects []string) {
	for _, s := range m.services.all() {
		if s.executing.Load() > 0 && s.subject != subjectHandlers {
			subjects = append(subjects, s.subject)
		}
	}
	return subjects
}

// Close makes calls in flight, streams and subscriptions fail with ErrClosed, cancels the
// contexts of handlers, and waits for the handlers, all goroutines and the engine. A
// handler must not call it. Further calls wait for the first one and return its result.
func (m *Messenger) Close() error { return m.Shutdown(context.Background()) }

// Shutdown is Close that waits for handlers only until ctx ends. The engine and its port are closed
// in any case, and the error is the engine's. Running names the handlers that remain, and Close
// waits for them.
func (m *Messenger) Shutdown(ctx context.Context) error {
	m.closeOnce.Do(m.disconnect)
	select {
	case <-m.closed:
	case <-ctx.Done():
	}
	return m.err
}

// disconnect ends everything but the running handlers.
func (m *Messenger) disconnect() {
	m.mu.Lock()
	m.isClosing = true
	m.mu.Unlock()
	close(m.closing)

	m.services.close(refuseAll)
	m.workers.close()
	for _, p := range m.allPeers() {
		p.notify()
	}
	m.subs.close()
	for _, c := range m.allConns() {
		c.Closed(ErrClosed)
	}
	m.cancelHandlers() // after the connections, so that no caller receives the handlers' errors
	if m.engineRuns {
		m.err = m.config.Engine.Close()
	}

	go func() { // Close waits for it
		m.work.Wait()
		close(m.closed)
	}()
}
