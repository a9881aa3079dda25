package consensus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/timeline"
	"github.com/kith-go/kith/internal/wakeup"
)

// Session is a lease in the cluster: locks and ephemeral keys that belong to it stay until it ends.
// Its methods are safe for concurrent use.
//
// The node renews its own session ([Replica.Session]) and learns that it has ended before the
// cluster acts on it (S11). A remote client renews its session itself ([Replica.ClientSession]).
type Session struct {
	// ID is the revision at which the session was opened.
	ID  uint64
	TTL time.Duration

	core   *core
	ctx    context.Context
	cancel context.CancelCauseFunc

	// For the node's own session: until is the holder's deadline by the replica's clock, and ended
	// is closed when the cluster has ended the session too.
	until atomic.Int64
	ended chan struct{}
	// owed is the index that the node must apply before the next renewal.
	owed atomic.Uint64
}

func (c *core) newSession(id uint64, ttl time.Duration) *Session {
	s := &Session{ID: id, TTL: ttl, core: c, ended: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(c.ctx)
	return s
}

// Context ends with outcome.ErrSessionEnded as its cause as soon as the node's own session may have
// ended, and with outcome.ErrClosed when the replica is closed.
//
// The context of a client's session ends when this node has applied its end, or after
// [Session.End]: other nodes may renew it, so its end is not this node's decision. Holders use
// [Session.Left].
func (s *Session) Context() context.Context { return s.ctx }

// renewed moves the holder's deadline after a renewal that was requested at the given time (S11).
func (s *Session) renewed(requested time.Duration) {
	until := int64(requested + shortest(s.TTL) - s.core.cfg.SessionGrace)
	for before := s.until.Load(); before < until && !s.until.CompareAndSwap(before, until); {
		before = s.until.Load()
	}
}

// maxSleep returns the longest time between two looks at the clock. Timers do not run while the
// machine is suspended, so it is less than the grace.
func (s *Session) maxSleep() time.Duration {
	return min(max(s.core.cfg.SessionGrace/2, time.Millisecond), 250*time.Millisecond)
}

// endAtDeadline ends the node's own session if it was not renewed in time.
func (s *Session) endAtDeadline() {
	for s.ctx.Err() == nil {
		left := time.Duration(s.until.Load()) - s.core.clock()
		if left <= 0 {
			cause := cmp.Or(s.core.currentStatus().Problem, fmt.Sprintf("no leader has renewed it within %v", s.TTL))
			s.core.log.Warn("session was not renewed in time", "session", s.ID, "cause", cause)
			s.core.cfg.Timeline.Add(timeline.Event{
				Kind:  timeline.Session,
				Text:  "it has given up its session, with its locks",
				Cause: cause,
			})
			s.cancel(fmt.Errorf("%w: it was not renewed through this node within %v", outcome.ErrSessionEnded, s.TTL))
			return
		}
		wakeup.Sleep(s.ctx, min(left, s.maxSleep()))
	}
}

// Renew asks the cluster to keep the session. It blocks until the leader has agreed, which it does
// after a majority has confirmed it (S11), or until ctx, the session or the replica ends. The
// cluster then keeps the session for its TTL from some moment during the call: the holder may rely
// on it until TTL(1-ρ) - grace after a reading of its boot-time clock before the call, with ρ =
// 1 %.
//
// It first waits until this node has applied what it knew to be committed shortly before the last
// renewal.
//
// Errors are *outcome.Error with outcome.ErrSessionEnded, ErrNoQuorum around the cause of ctx,
// ErrClosed or ErrStateLost. Their outcome is Unknown if a leader was asked.
func (s *Session) Renew(ctx context.Context) error {
	c := s.core
	if s.ctx.Err() != nil {
		return c.failed(context.Cause(s.ctx), outcome.NotDone)
	}

	if err := s.awaitApplied(ctx); err != nil {
		return err
	}

	requested := c.clock()
	request, confirmed := c.renewals.add(s.ID)
	defer c.renewals.remove(request)
	sent := false
	backoff := retry.Backoff{Min: minRenewRetry, Max: maxRenewRetry}
	for {
		sent = c.driver.requestRenewal(request) || sent
		select {
		case <-confirmed:
			s.renewed(requested)
			s.owed.Store(c.backlog.knownAt(c.clock() - normalLag))
			return nil
		case <-s.ctx.Done():
			return c.failed(context.Cause(s.ctx), outcome.NotDone)
		case <-ctx.Done():
			return c.failed(c.timedOut(ctx), unknownIf(sent))
		case <-time.After(backoff.Next()):
		}
	}
}

// End ends the session: first its Context, then what belongs to it. It blocks as Propose does and
// returns its errors. After an error the session times out. Ending a session twice is no error.
func (s *Session) End(ctx context.Context) error {
	s.cancel(outcome.ErrSessionEnded)
	_, err := s.core.Propose(ctx, &statepb.Command{Op: &statepb.Command_EndSession{EndSession: &statepb.EndSession{Session: s.ID}}})
	return err
}

// sessions are this node's own session and its handles of clients' sessions.
type sessions struct {
	// opening is a mutex, held while the node's own session is opened: it contains a token while
	// unlocked.
	opening chan struct{}

	mu      sync.Mutex // guards the fields below
	own     *Session   // the latest
	clients map[uint64]*Session
	leaving bool // the node opens no other session of its own
}

// current returns the node's own session unless it has ended, and whether the node is leaving.
func (s *sessions) current(now time.Duration) (own *Session, leaving bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own == nil || s.own.ctx.Err() != nil {
		return nil, s.leaving
	}
	if int64(now) >= s.own.until.Load() { // the machine was suspended, or the process
		s.own.cancel(outcome.ErrSessionEnded)
		return nil, s.leaving
	}
	return s.own, s.leaving
}

// end ends the handles of sessions that the cluster has ended.
func (s *sessions) end(ended []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ended {
		if s.own != nil && s.own.ID == id {
			s.own.cancel(outcome.ErrSessionEnded)
		}
		if c := s.clients[id]; c != nil {
			c.cancel(outcome.ErrSessionEnded)
			delete(s.clients, id)
		}
	}
}

// endMissing ends the handles of sessions that m does not have.
func (s *sessions) endMissing(m *state.Machine) {
	s.mu.Lock()
	var missing []uint64
	if s.own != nil {
		missing = append(missing, s.own.ID)
	}
	for id := range s.clients {
		missing = append(missing, id)
	}
	s.mu.Unlock()
	s.end(slices.DeleteFunc(missing, func(id uint64) bool { _, ok := m.Session(id); return ok }))
}

func (c *core) hasSession(id uint64) (ok bool) {
	c.View(func(m *state.Machine) { _, ok = m.Session(id) })
	return ok
}

// Session returns this node's session and opens it if there is none. It blocks until then, or until
// ctx or the replica ends. The errors are those of Propose, outcome.ErrClosed after EndSession, and
// outcome.ErrSessionEnded if the new one has already ended.
func (c *core) Session(ctx context.Context) (*Session, error) {
	if s, _ := c.sessions.current(c.clock()); s != nil {
		return s, nil
	}
	if err := c.wait(ctx, c.sessions.opening); err != nil {
		return nil, err
	}
	defer func() { c.sessions.opening <- struct{}{} }()
	s, leaving := c.sessions.current(c.clock())
	if s != nil {
		return s, nil
	}

	if leaving {
		return nil, c.failed(outcome.ErrClosed, outcome.NotDone)
	}
	if err := c.waitFormerSession(ctx); err != nil {
		return nil, err
	}
	return c.openSession(ctx)
}

// openSession opens a session for this node and keeps it renewed. The caller holds
// sessions.opening.
func (c *core) openSession(ctx context.Context) (*Session, error) {
	requested := c.clock()
	id, err := c.proposeSession(ctx, "", c.cfg.SessionTTL)
	if err != nil {
		return nil, err
	}

	s := c.newSession(id, c.cfg.SessionTTL)
	s.renewed(requested)
	c.sessions.mu.Lock()
	c.sessions.own = s
	c.sessions.mu.Unlock()
	if !c.spawn(func() { c.keepSession(s) }) {
		return nil, c.failed(outcome.ErrClosed, outcome.NotDone)
	}

	if !c.hasSession(id) { // it ended before the handle existed
		s.cancel(outcome.ErrSessionEnded)
	}
	if current, _ := c.sessions.current(c.clock()); current == nil {
		return nil, c.failed(fmt.Errorf("%w: it took too long to open it", outcome.ErrSessionEnded), outcome.NotDone)
	}
	return s, nil
}

// EndSession ends this node's session before the node shuts down, and blocks as Propose does. No
// other session begins after it. It returns the errors of Propose; after an error the session times
// out.
func (c *core) EndSession(ctx context.Context) error {
	c.sessions.mu.Lock()
	c.sessions.leaving = true
	c.sessions.mu.Unlock()
	if err := c.wait(ctx, c.sessions.opening); err != nil {
		return err
	}
	c.sessions.opening <- struct{}{}
	if s, _ := c.sessions.current(c.clock()); s != nil {
		return s.End(ctx)
	}
	return c.waitFormerSession(ctx)
}

// waitFormerSession blocks until the cluster has ended the node's last session, if there was one.
func (c *core) waitFormerSession(ctx context.Context) error {
	c.sessions.mu.Lock()
	former := c.sessions.own
	c.sessions.mu.Unlock()
	if former == nil {
		return nil
	}
	return c.wait(ctx, former.ended)
}

// proposeSession opens a session and returns its ID.
func (c *core) proposeSession(ctx context.Context, client string, ttl time.Duration) (uint64, error) {
	result, err := c.Propose(ctx, &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{
		Member: c.id, Client: client, TtlMs: uint64(max(ttl, 0) / time.Millisecond),
	}}})
	if err != nil {
		return 0, err
	}
	switch result.GetCode() {
	case statepb.Result_OK:
		return result.GetRevision(), nil
	case statepb.Result_TOO_MANY_SESSIONS, statepb.Result_QUOTA:
		err = fmt.Errorf("%w: the cluster opens no more sessions: %s", outcome.ErrOverloaded, result.GetDetail())
	default:
		err = fmt.Errorf("the cluster refuses to open a session: %v %s", result.GetCode(), result.GetDetail())
	}
	return 0, c.failed(err, outcome.NotDone)
}

// keepSession renews the node's own session until it ends. If it was lost, the node then ends it in
// the cluster too, so that locks and ephemeral keys need not wait for the time-out, which each new
// leader restarts.
func (c *core) keepSession(s *Session) {
	defer close(s.ended)
	c.wg.Go(s.endAtDeadline)
	var pending atomic.Int32
	for s.ctx.Err() == nil {
		pending.Add(1)
		c.wg.Go(func() {
			defer pending.Add(-1)
			_ = s.Renew(s.ctx) // fails only when the session ends
		})
		interval := s.TTL / 5
		if pending.Load() > 1 { // a confirmation is overdue
			interval /= 4
		}
		wakeup.Sleep(s.ctx, interval)
	}

	// Users of the session need the grace period to stop, as before a time-out (S11).
	for c.hasSession(s.ID) && wakeup.Sleep(c.ctx, c.cfg.SessionGrace) {
		if c.hasSession(s.ID) {
			_ = s.End(c.ctx) // repeated until it succeeds
		}
	}
}

// ClientSession returns the session of a remote client, which is a program that uses the cluster
// through a node. If the client has no session it opens one. Another node finds the same session if
// the client moves there.
//
// Only the client renews it, with [Session.Renew]. A session that existed already keeps its TTL and
// the time since its last renewal. ClientSession blocks as Propose does, but not for a session that
// this node's state has; since that may lag behind, the Context of the session may end soon.
//
// Errors are those of Propose, outcome.ErrOverloaded if the cluster has too many sessions,
// outcome.ErrSessionEnded if it ended before it could be used, and others for an invalid client ID
// or TTL.
func (c *core) ClientSession(ctx context.Context, client string, ttl time.Duration) (*Session, error) {
	if client == "" {
		return nil, c.failed(errors.New("a remote client needs an ID"), outcome.NotDone)
	}
	var found state.Session
	var ok bool
	c.View(func(m *state.Machine) { found, ok = m.ClientSession(client) })
	if !ok {
		id, err := c.proposeSession(ctx, client, ttl)
		if err != nil {
			return nil, err
		}
		c.View(func(m *state.Machine) { found, ok = m.Session(id) })
	}

	if ok {
		s := c.clientHandle(found)
		if !c.hasSession(s.ID) { // it ended before the handle existed
			c.sessions.end([]uint64{s.ID})
		}
		if s.ctx.Err() == nil {
			return s, nil
		}
	}

	if c.ctx.Err() != nil {
		return nil, c.failed(context.Cause(c.ctx), outcome.NotDone)
	}
	return nil, c.failed(outcome.ErrSessionEnded, outcome.NotDone)
}

func (c *core) clientHandle(found state.Session) *Session {
	c.sessions.mu.Lock()
	defer c.sessions.mu.Unlock()
	s := c.sessions.clients[found.ID]
	if s == nil || s.ctx.Err() != nil { // End failed, and the client still has the session
		s = c.newSession(found.ID, time.Duration(found.TTL)*time.Millisecond)
		if c.sessions.clients == nil {
			c.sessions.clients = make(map[uint64]*Session)
		}
		c.sessions.clients[found.ID] = s
	}
	return s
}
