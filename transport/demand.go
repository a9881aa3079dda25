package transport

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"
)

const (
	// sweepInterval is how often connections and lookups are checked for use.
	sweepInterval = 5 * time.Second
	// idleSweeps is how many sweeps in a row must find a connection or a lookup unused before it is
	// closed.
	idleSweeps = 3
)

var errIdle = errors.New("the connection was idle")

// demand keeps track of the peers that are dialed on demand. One goroutine sweeps them for idle
// connections. It runs only while there are such peers.
type demand struct {
	engine OnDemandEngine // nil if the engine dials all peers; set before SetRoutes

	// Guarded by Messenger.listMu.
	dialed   map[*Peer]*idleness
	sweeping bool
}

// idleness records how a peer's connection was used, as of the last sweep.
type idleness struct {
	conn   *peerConn
	uses   int64
	sweeps int // how many sweeps in a row have found no use
}

// useCount counts the calls on a connection, so that closing an idle connection never fails a call.
type useCount struct {
	begun atomic.Int64 // negative when the connection is retired
	ended atomic.Int64
}

// begin reports whether the caller may use the connection. If so, the caller must call end.
func (u *useCount) begin() bool { return u.begun.Add(1) > 0 }

func (u *useCount) end() { u.ended.Add(1) }

// touch counts a use that has no duration. It returns false if the connection is retired.
func (u *useCount) touch() bool {
	ok := u.begin()
	if ok {
		u.end()
	}
	return ok
}

// settled returns the number of uses so far; ok is false while a use is in progress.
func (u *useCount) settled() (uses int64, ok bool) {
	uses = u.ended.Load()
	return uses, u.begun.Load() == uses
}

// retire makes begin fail from now on, unless there was a use since settled returned uses.
func (u *useCount) retire(uses int64) bool { return u.begun.CompareAndSwap(uses, math.MinInt64) }

func (u *useCount) isRetired() bool { return u.begun.Load() < 0 }

// want makes the engine dial a listed peer, unless the engine already dials it. It does not wait for
// the connection.
func (p *Peer) want() {
	p.mu.Lock()
	p.wanted = true
	needless := p.dialing || p.status.State == Unknown
	p.mu.Unlock()
	if needless {
		return
	}

	m := p.m
	m.listMu.Lock()
	defer m.listMu.Unlock()
	if !m.isShut() && p.beginDialing() {
		m.demand.engine.Dial(p.name)
		m.closeWhenIdleLocked(p)
	}
}

// beginDialing reports whether the engine must begin to dial the peer.
func (p *Peer) beginDialing() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dialing || p.status.State == Unknown {
		return false
	}

	p.dialing = true
	if p.status.State == Idle { // a peer that is gone stays Down until it answers
		p.setLocked(Connecting, nil)
	}
	return true
}

// closeWhenIdleLocked adds a dialed peer to the peers that sweepPeers checks.
func (m *Messenger) closeWhenIdleLocked(p *Peer) {
	d := &m.demand
	if d.engine == nil {
		return
	}

	if d.dialed == nil {
		d.dialed = map[*Peer]*idleness{}
	}
	d.dialed[p] = new(idleness)
	if !d.sweeping {
		d.sweeping = m.spawn(func() { m.repeat(m.sweepPeers) })
	}
}

// repeat calls sweep at intervals until sweep returns false or the messenger closes.
func (m *Messenger) repeat(sweep func() (again bool)) {
	for m.sleep(sweepInterval) && sweep() {
	}
}

// sleep waits for d. It returns false if the messenger closes first.
func (m *Messenger) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-m.closing:
		return false
	}
}

// sweepPeers hangs up on the peers that no call has needed for a while.
func (m *Messenger) sweepPeers() (again bool) {
	m.listMu.Lock()
	defer m.listMu.Unlock()

	d := &m.demand
	for p, idle := range d.dialed {
		if !p.onDemand.Load() || p.Status().State == Unknown {
			delete(d.dialed, p)
			continue
		}
		if idle.update(p); idle.sweeps < idleSweeps {
			continue
		}

		if c, uses := idle.conn, idle.uses; c != nil {
			m.spawn(func() { c.closeIfIdle(uses) })
		} else {
			m.hangUpLocked(p, nil)
		}
	}

	if d.sweeping = len(d.dialed) > 0; !d.sweeping {
		d.dialed = nil
	}
	return d.sweeping
}

// update increments i.sweeps if no call has needed the peer since the last sweep, and otherwise
// resets it.
func (i *idleness) update(p *Peer) {
	p.mu.Lock()
	c, needed := p.conn.Load(), p.wanted || p.waiters > 0
	p.wanted = false
	p.mu.Unlock()

	var uses int64
	if c != nil {
		var settled bool
		uses, settled = c.uses.settled()
		needed = needed || !settled || c.streams.len()+c.httpStreams.len() > 0
	}

	if needed || c != i.conn || uses != i.uses {
		*i = idleness{conn: c, uses: uses}
	} else {
		i.sweeps++
	}
}

// closeIfIdle closes a dialed connection, unless a call has used it since useCount.settled returned
// the argument uses.
func (c *peerConn) closeIfIdle(uses int64) {
	// One-way messages may still be on their way over a slow link. Any answer to a request that
	// follows them proves that they have arrived.
	ctx, cancel := context.WithTimeout(c.m.handlers, sweepInterval)
	defer cancel()
	if _, sent := c.request(ctx, Message{Subject: SubjectPing}, ""); !sent || ctx.Err() != nil {
		return
	}

	c.m.listMu.Lock()
	defer c.m.listMu.Unlock()
	if c.peer.onDemand.Load() && c.uses.retire(uses) {
		c.m.hangUpLocked(c.peer, c)
		c.Closed(errIdle)
	}
}

// hangUpLocked makes the engine stop dialing a peer, if its connection is still c, which may be nil.
// It keeps dialing for a call that has just begun to wait.
func (m *Messenger) hangUpLocked(p *Peer, c *peerConn) {
	p.mu.Lock()
	unchanged := p.conn.Load() == c && p.status.State != Unknown && (c != nil || p.waiters == 0)
	if unchanged {
		p.restLocked()
	}
	p.mu.Unlock()

	if unchanged && !m.isShut() {
		m.demand.engine.HangUp(p.name)
		delete(m.demand.dialed, p)
	}
}
