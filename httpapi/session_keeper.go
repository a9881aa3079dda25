package httpapi

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/internal/node/backend"
)

const (
	// maxSessions limits the client sessions of one server: the sessions that the server renews,
	// plus the sessions that clients renew through it.
	maxSessions = 4096
	// sessionIdle is how long an unused session is remembered after its TTL.
	sessionIdle = time.Minute
	// endTimeout bounds the attempt to end a session, which otherwise lasts for its TTL.
	endTimeout = 2 * time.Second
)

// sessionKeeper renews the sessions of clients that do not renew them themselves, for as long
// as their connections are open. [Serve] runs it.
type sessionKeeper struct {
	node Node
	name string // the node's name, cached because Status is too expensive for each request
	log  *slog.Logger
	ttl  time.Duration

	holders backend.Holders // of all sessions
	wg      sync.WaitGroup

	mu       sync.Mutex // guards the fields below, and the marked fields of session and conn
	closed   bool
	sessions map[backend.Owner]*session
	renewed  map[string]*renewedSession // sessions that clients renew through this server, by client

	places *places // shared by both kinds of session
}

// renewedSession is a session that a client renews itself. Its fields are guarded by
// sessionKeeper.mu.
type renewedSession struct {
	*sessionPlace
	until time.Time // when the session ends without another renewal through this server
}

// session is what this server knows of a client that holds something.
type session struct {
	backend.Owner
	slots   backend.Holder
	adopted atomic.Bool // see sessionKeeper.adopt

	// Guarded by sessionKeeper.mu.
	*sessionPlace
	conns    map[*conn]bool // the open connections that keep it
	usedAt   time.Time
	renewAt  time.Time
	kept     bool // renewed here, until it has ended
	renewing bool
	over     bool // the connection that identifies the client was closed
}

// conn is a connection to the API. A connection that keeps a session alive has no idle timeout.
type conn struct {
	lateConn
	keeper    *sessionKeeper
	id        string
	client    netip.Addr  // zero for a unix socket
	owner     bool        // the client uses a socket of ListenSocket
	sameUser  atomic.Bool // its user was admitted without a token
	keeps     atomic.Bool
	idle      atomic.Bool
	shared    atomic.Bool            // the connection uses HTTP/2
	keptAlive map[*session]bool      // guarded by sessionKeeper.mu
	closed    atomic.Pointer[func()] // called by Close, once
	release   func()                 // frees its place
}

// connKey is the key of the *conn in a request's context.
type connKey struct{}

// SetReadDeadline implements net.Conn. Between requests, package http sets the idle timeout.
func (c *conn) SetReadDeadline(t time.Time) error {
	if c.keeps.Load() && c.idle.Load() {
		t = time.Time{}
	}
	return c.lateConn.SetReadDeadline(t)
}

// Close implements net.Conn.
func (c *conn) Close() error {
	err := c.Conn.Close()
	if closed := c.closed.Swap(nil); closed != nil {
		(*closed)()
	}
	return err
}

// isLocal reports whether the client runs on this machine: then the connection ends only with
// the client's consent or its process, and not with a network failure.
func (c *conn) isLocal() bool { return c.owner || c.client.IsLoopback() }

func (c *conn) setState(state http.ConnState) {
	c.idle.Store(state == http.StateIdle)
	if state != http.StateClosed {
		return
	}

	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	for s := range c.keptAlive {
		delete(s.conns, c)
		s.usedAt = time.Now()
		s.over = s.Connection != "" && c.isLocal()
		c.keeper.endIfOverLocked(s)
	}
}

// listener accepts connections as *conn, and closes connections that exceed the limit.
type listener struct {
	net.Listener
	keeper *sessionKeeper
	conns  *places
	late   *late.Meter
}

func (l listener) Accept() (net.Conn, error) {
	for {
		accepted, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}

		c := newConn(accepted, l.keeper)
		c.late = l.late
		c.client = connlimit.Host(accepted.RemoteAddr().String())
		_, c.owner = l.Listener.(*socket)
		if c.release, err = l.conns.take(c.client, "connections"); err == nil {
			return c, nil
		}
		accepted.Close()
		l.keeper.log.Debug("closed a new http connection", "remote", accepted.RemoteAddr().String(), "error", err)
	}
}

func newConn(c net.Conn, k *sessionKeeper) *conn {
	return &conn{Conn: c, keeper: k, id: rand.Text(), keptAlive: make(map[*session]bool)}
}

func newSessionKeeper(node Node, p *places, ttl time.Duration, log *slog.Logger) *sessionKeeper {
	return &sessionKeeper{
		node:     node,
		name:     node.Status().Name,
		log:      log,
		ttl:      ttl,
		holders:  backend.New(node.Sys()).Holders(&node.Duties().Drain),
		sessions: make(map[backend.Owner]*session),
		renewed:  make(map[string]*renewedSession),
		places:   p,
	}
}

// countSession calls renew, which opens or renews the session of a client and returns its TTL. The
// session takes a place until it ends, or is no longer renewed through this server. Without Serve,
// c is nil and nothing is counted.
func (c *conn) countSession(ctx context.Context, client string, renew func() (ttl time.Duration, err error)) error {
	if c == nil {
		_, err := renew()
		return err
	}

	k := c.keeper
	var s *renewedSession
	err := k.withRoom(ctx, func() (err error) {
		s, err = k.beginRenewal(client, c)
		return err
	})
	if err != nil {
		return err
	}

	ttl, err := renew()
	k.mu.Lock()
	defer k.mu.Unlock()
	s.requests--
	s.until = time.Now().Add(ttl)
	return err
}

// beginRenewal counts a request through c that opens or renews the session of a client.
func (k *sessionKeeper) beginRenewal(client string, c *conn) (*renewedSession, error) {
	k.mu.Lock()
	defer k.mu.Unlock()

	s := k.renewed[client]
	if s == nil {
		place, err := k.takePlace(c.client)
		if err != nil {
			return nil, err
		}
		s = &renewedSession{sessionPlace: place}
		k.renewed[client] = s
	}

	s.begin()
	s.until = time.Now().Add(maxTimeout) // no longer than the request
	return s, nil
}

// forget frees the place of a session that a client has ended.
func (c *conn) forget(client string) {
	if c == nil {
		return
	}

	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	c.keeper.dropRenewedLocked(client)
}

// dropRenewedLocked frees the place of a session that its client renews, if it has one.
func (k *sessionKeeper) dropRenewedLocked(client string) {
	if s := k.renewed[client]; s != nil {
		delete(k.renewed, client)
		s.release()
	}
}

// dropLocked stops keeping a session that is not in use, and frees its place. With end it also ends
// the session, in the background.
func (k *sessionKeeper) dropLocked(s *session, end bool) {
	for c := range s.conns {
		delete(c.keptAlive, s)
	}
	delete(k.sessions, s.Owner)
	s.release()
	k.wg.Go(func() { k.remove(s, end) })
}

// use returns the session of an owner for a request through c that takes a slot. The caller
// calls done after the request.
func (k *sessionKeeper) use(ctx context.Context, o backend.Owner, c *conn) (s *session, done func(), err error) {
	err = k.withRoom(ctx, func() (err error) {
		s, done, err = k.tryUse(o, c)
		return err
	})
	if err != nil {
		return nil, nil, err
	}

	if err := k.adopt(ctx, s); err != nil {
		done()
		return nil, nil, err
	}
	return s, done, nil
}

// adopt resumes renewing a session that still exists in the cluster, after this agent has evicted
// it (see withRoom) or has restarted. Otherwise the session could expire just after its next slot
// is granted.
func (k *sessionKeeper) adopt(ctx context.Context, s *session) error {
	if s.Node == "" || s.adopted.Load() {
		return nil
	}

	state := backend.New(k.node.Sys())
	if state.SessionUses(s.Encode())[0] != backend.SessionEnded {
		_, err := state.RenewSession(ctx, s.Encode(), 0)
		if err != nil && !errors.Is(err, kith.ErrSessionEnded) {
			return notDone(err)
		}
	}
	s.adopted.Store(true)
	return nil
}

// tryUse is use, but fails if the session needs a place and none is free. It does not block.
func (k *sessionKeeper) tryUse(o backend.Owner, c *conn) (s *session, done func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.closed {
		return nil, nil, notDone(fmt.Errorf("%w: %w", kith.ErrClosed, errShutdown))
	}

	s = k.sessions[o]
	if s == nil {
		place, err := k.takePlace(c.client)
		if err != nil {
			return nil, nil, err
		}

		ttl := k.ttl
		if o.Node == "" {
			ttl = 0 // the client opens and renews it
		}
		slots := k.holders.Open(o, ttl)
		s = &session{Owner: o, slots: slots, sessionPlace: place, conns: make(map[*conn]bool)}
		k.sessions[o] = s
	}

	s.kept = o.Node != ""
	return s, k.beginLocked(s, c), nil
}

// keepSession keeps the session that this agent renews for the client of r alive, during r and for
// as long as r's connection is open. The caller calls done after the request.
func keepSession(r *http.Request) (done func()) {
	id := r.Header.Get(httpwire.ClientHeader)
	c, ok := r.Context().Value(connKey{}).(*conn)
	if id == "" || !ok {
		return func() {}
	}

	c.keeper.mu.Lock()
	defer c.keeper.mu.Unlock()
	s := c.keeper.sessions[backend.Owner{Name: id, Node: c.keeper.name}]
	if s == nil || !s.kept {
		return func() {}
	}
	return c.keeper.beginLocked(s, c)
}

func (k *sessionKeeper) beginLocked(s *session, c *conn) (done func()) {
	if s.kept && !c.keptAlive[s] {
		c.keptAlive[s] = true
		c.keeps.Store(true)
		s.conns[c] = true
	}

	s.begin()
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		s.requests--
		s.usedAt = time.Now()
		k.endIfOverLocked(s)
	}
}

// endIfOverLocked ends s in the background if the connection that identifies its client was closed,
// and its last request has ended.
func (k *sessionKeeper) endIfOverLocked(s *session) {
	if !s.over || s.requests > 0 || k.closed || k.sessions[s.Owner] != s {
		return
	}

	k.dropLocked(s, true)
}

// run keeps the sessions until ctx ends. Then it ends the sessions that belong to a connection,
// because all connections are closed by then. The other sessions last for their TTL.
func (k *sessionKeeper) run(ctx context.Context) {
	interval := k.ttl / 5
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		k.check(ctx, time.Now(), interval)
	}

	k.mu.Lock()
	k.closed = true
	for _, s := range k.sessions {
		k.wg.Go(func() { k.remove(s, s.Connection != "" && s.kept) })
	}

	k.mu.Unlock()
	k.wg.Wait()
}

// check renews the sessions that are due, and forgets sessions that are no longer used.
func (k *sessionKeeper) check(ctx context.Context, now time.Time, interval time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for client, s := range k.renewed {
		if now.After(s.until) {
			k.dropRenewedLocked(client)
		}
	}

	for _, s := range k.sessions {
		idle := now.Sub(s.usedAt)
		used := s.requests > 0 || len(s.conns) > 0
		switch {
		case s.kept && (used || idle < interval+interval/2): // once more after the last use
			if !s.renewing && !now.Before(s.renewAt) {
				s.renewing, s.renewAt = true, now.Add(interval-interval/10)
				usedAt := s.usedAt
				k.wg.Go(func() { k.renew(ctx, s, usedAt) })
			}
		case !used && !s.renewing && idle > sessionIdle+k.ttl:
			k.dropLocked(s, false)
		}
	}
}

// renew renews the session of a client that was last used at usedAt.
func (k *sessionKeeper) renew(ctx context.Context, s *session, usedAt time.Time) {
	ctx, cancel := context.WithTimeout(ctx, k.ttl)
	defer cancel()
	_, err := backend.New(k.node.Sys()).RenewSession(ctx, s.Encode(), 0)
	k.mu.Lock()
	defer k.mu.Unlock()
	s.renewing = false
	if errors.Is(err, kith.ErrSessionEnded) && s.requests == 0 && s.usedAt.Equal(usedAt) {
		s.kept = false // until the client takes a slot again
	} else if err != nil {
		k.log.Debug("renewing a client's session failed", "client", s.Name, "error", err)
	}
}

// remove releases the resources of a session that is not in use, and ends it if end is set.
func (k *sessionKeeper) remove(s *session, end bool) {
	defer s.slots.Close()
	if !end {
		return
	}

	ctx, cancel := context.WithTimeout(k.node.Context(), endTimeout)
	defer cancel()
	if err := backend.New(k.node.Sys()).EndSession(ctx, s.Encode()); err != nil && !errors.Is(err, kith.ErrSessionEnded) {
		k.log.Debug("ending a client's session failed; it lasts for its TTL", "client", s.Name, "error", err)
	}
}
