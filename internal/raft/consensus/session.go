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

	"github.com/kith-go/kith/internal/leasectx"
	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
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

	all    *sessions
	ctx    context.Context
	cancel context.CancelCauseFunc
	holder context.Context // ctx; for the node's own session, it looks at the clock

	// For the node's own session: until is the holder's deadline by the replica's clock, and ended
	// is closed when the cluster has ended the session too.
	until atomic.Int64
	ended chan struct{}

	// grants has the revisions of grants and revocations that leaders have reported. Those up to
	// release 0.5.0 report none: then owed is the index that the next renewal waits for.
	grants backlog
	owed   atomic.Uint64
}

func (all *sessions) newSession(id uint64, ttl time.Duration) *Session {
	s := &Session{ID: id, TTL: ttl, all: all, ended: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(all.ctx)
	s.holder = s.ctx
	return s
}

// Context ends with outcome.ErrSessionEnded as its cause as soon as the node's own session may have
// ended, and with outcome.ErrClosed when the replica is closed. Its Err and Done look at the clock.
//
// The context of a client's session ends when this node has applied its end, or after
// [Session.End]: other nodes may renew it, so its end is not this node's decision. Holders use
// [Session.Left].
func (s *Session) Context() context.Context { return s.holder }

// renewed moves the holder's deadline after a renewal that was requested at the given time (S11).
func (s *Session) renewed(requested time.Duration) {
	until := int64(requested + shortest(s.TTL) - s.all.cfg.SessionGrace)
	for before := s.until.Load(); before < until && !s.until.CompareAndSwap(before, until); {
		before = s.until.Load()
	}
}

// Left returns how long the cluster keeps the session at least, unless it is ended on purpose. It
// counts the calls of Renew and Refresh on this node, and is not positive before the first one.
func (s *Session) Left() time.Duration {
	now := s.all.clock() // first; see untilDeadline
	until := time.Duration(s.until.Load())
	if until == 0 {
		return 0
	}
	return until + s.all.cfg.SessionGrace - now
}

// maxSleep returns the longest time between two looks at the clock. Timers do not run while the
// machine is suspended, so it is less than the grace.
func (s *Session) maxSleep() time.Duration {
	return min(max(s.all.cfg.SessionGrace/2, time.Millisecond), 250*time.Millisecond)
}

// untilDeadline returns the time until the holder's deadline. It reads the clock first: a goroutine
// that loses its CPU in between must not compare an old deadline with a new time.
func (s *Session) untilDeadline() time.Duration {
	now := s.all.clock()
	return time.Duration(s.until.Load()) - now
}

// errNotRenewed is in the cause of a session that has reached the holder's deadline.
var errNotRenewed = fmt.Errorf("%w: it was not renewed through this node", outcome.ErrSessionEnded)

// expire ends the node's own session if it was not renewed in time.
func (s *Session) expire() {
	if s.untilDeadline() <= 0 {
		s.cancel(fmt.Errorf("%w within %v", errNotRenewed, s.TTL))
	}
}

// endAtDeadline calls expire for holders that only wait, and reports a session that has expired.
func (s *Session) endAtDeadline() {
	for s.expire(); s.ctx.Err() == nil; s.expire() {
		wakeup.Sleep(s.ctx, min(s.untilDeadline(), s.maxSleep()))
	}
	if !errors.Is(context.Cause(s.ctx), errNotRenewed) {
		return
	}

	cause := cmp.Or(s.all.host.currentStatus().Problem, fmt.Sprintf("no leader has renewed it within %v", s.TTL))
	s.all.log.Warn("session was not renewed in time", "session", s.ID, "cause", cause)
	s.all.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Session,
		Text:  "it has given up its session, with its locks",
		Cause: cause,
	})
}

// End ends the session: first its Context, then what belongs to it. It blocks as Propose does and
// returns its errors. After an error the session times out. Ending a session twice is no error.
func (s *Session) End(ctx context.Context) error {
	s.cancel(outcome.ErrSessionEnded)
	_, err := s.all.host.Propose(ctx, &statepb.Command{Op: &statepb.Command_EndSession{EndSession: &statepb.EndSession{Session: s.ID}}})
	return err
}

// sessionHost is what sessions need of the core. None of it needs raftMu.
type sessionHost interface {
	Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error)
	View(fn func(*state.Machine))
	sendRenewal(request renewal) bool
	// isStuck reports whether the node has lacked committed entries for a while, and none arrive.
	isStuck() bool
	// dueIndex returns the highest index that the node knew to be committed timeouts.Lag ago.
	dueIndex() uint64

	currentStatus() Status
	wait(ctx context.Context, ready <-chan struct{}) error
	failed(err error, result outcome.Outcome) error
	timedOut(ctx context.Context) error
}

// sessions are this node's own session and its handles of clients' sessions.
type sessions struct {
	*scope
	host     sessionHost
	renewals pendingRenewals

	// opening is a mutex, held while the node's own session is opened: it contains a token while
	// unlocked.
	opening chan struct{}

	mu      sync.Mutex // guards the fields below
	own     *Session   // the latest
	clients map[uint64]*Session
	leaving bool // the node opens no other session of its own
}

func newSessions(scope *scope, host sessionHost) *sessions {
	all := &sessions{
		scope:    scope,
		host:     host,
		renewals: newPendingRenewals(),
		opening:  make(chan struct{}, 1),
		clients:  make(map[uint64]*Session),
	}
	all.opening <- struct{}{}
	return all
}

// current returns the node's own session unless it has ended, and whether the node is leaving.
func (all *sessions) current(now time.Duration) (own *Session, leaving bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.own == nil || all.own.ctx.Err() != nil {
		return nil, all.leaving
	}
	if int64(now) >= all.own.until.Load() { // the machine was suspended, or the process
		all.own.cancel(outcome.ErrSessionEnded)
		return nil, all.leaving
	}
	return all.own, all.leaving
}

// end ends the handles of sessions that the cluster has ended.
func (all *sessions) end(ended []uint64) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, id := range ended {
		if all.own != nil && all.own.ID == id {
			all.own.cancel(outcome.ErrSessionEnded)
		}
		if c := all.clients[id]; c != nil {
			c.cancel(outcome.ErrSessionEnded)
			delete(all.clients, id)
		}
	}
}

// endMissing ends the handles of sessions that m does not have.
func (all *sessions) endMissing(m *state.Machine) {
	all.mu.Lock()
	var missing []uint64
	if all.own != nil {
		missing = append(missing, all.own.ID)
	}
	for id := range all.clients {
		missing = append(missing, id)
	}
	all.mu.Unlock()
	all.end(slices.DeleteFunc(missing, func(id uint64) bool { _, ok := m.Session(id); return ok }))
}

func (all *sessions) hasSession(id uint64) (ok bool) {
	all.host.View(func(m *state.Machine) { _, ok = m.Session(id) })
	return ok
}

// Session returns this node's session and opens it if there is none. It blocks until then, or until
// ctx or the replica ends. The errors are those of Propose, outcome.ErrClosed after EndSession, and
// outcome.ErrSessionEnded if the new one has already ended.
func (all *sessions) Session(ctx context.Context) (*Session, error) {
	if s, _ := all.current(all.clock()); s != nil {
		return s, nil
	}
	if err := all.host.wait(ctx, all.opening); err != nil {
		return nil, err
	}
	defer func() { all.opening <- struct{}{} }()
	s, leaving := all.current(all.clock())
	if s != nil {
		return s, nil
	}

	if leaving {
		return nil, all.host.failed(outcome.ErrClosed, outcome.NotDone)
	}
	if err := all.waitFormerSession(ctx); err != nil {
		return nil, err
	}
	return all.openSession(ctx)
}

// openSession opens a session for this node and keeps it renewed. The caller holds
// sessions.opening.
func (all *sessions) openSession(ctx context.Context) (*Session, error) {
	requested := all.clock()
	id, err := all.proposeSession(ctx, "", all.cfg.SessionTTL)
	if err != nil {
		return nil, err
	}

	s := all.newSession(id, all.cfg.SessionTTL)
	s.holder = leasectx.New(s.ctx, s.expire)
	if s.renewed(requested); s.Left() < s.TTL/2 {
		// The command has waited, and the leader counts only from its commit. Nothing is held yet.
		renewing, cancel := context.WithTimeout(ctx, s.TTL)
		_ = s.Renew(renewing) // the deadline decides
		cancel()
	}

	all.mu.Lock()
	all.own = s
	all.mu.Unlock()
	if !all.spawn(func() { all.keepSession(s) }) {
		return nil, all.host.failed(outcome.ErrClosed, outcome.NotDone)
	}

	if !all.hasSession(id) { // it ended before the handle existed
		s.cancel(outcome.ErrSessionEnded)
	}
	if current, _ := all.current(all.clock()); current == nil {
		return nil, all.host.failed(fmt.Errorf("%w: it took too long to open it", outcome.ErrSessionEnded), outcome.NotDone)
	}
	return s, nil
}

// EndSession ends this node's session before the node shuts down, and blocks as Propose does. No
// other session begins after it. It returns the errors of Propose; after an error the session times
// out.
func (all *sessions) EndSession(ctx context.Context) error {
	all.mu.Lock()
	all.leaving = true
	all.mu.Unlock()
	if err := all.host.wait(ctx, all.opening); err != nil {
		return err
	}
	all.opening <- struct{}{}
	if s, _ := all.current(all.clock()); s != nil {
		return s.End(ctx)
	}
	return all.waitFormerSession(ctx)
}

// waitFormerSession blocks until the cluster has ended the node's last session, if there was one.
func (all *sessions) waitFormerSession(ctx context.Context) error {
	all.mu.Lock()
	former := all.own
	all.mu.Unlock()
	if former == nil {
		return nil
	}
	return all.host.wait(ctx, former.ended)
}

// proposeSession opens a session and returns its ID.
func (all *sessions) proposeSession(ctx context.Context, client string, ttl time.Duration) (uint64, error) {
	result, err := all.host.Propose(ctx, &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{
		Member: all.id, Client: client, TtlMs: uint64(max(ttl, 0) / time.Millisecond),
	}}})
	if err != nil {
		return 0, err
	}
	switch result.GetCode() {
	case statepb.Result_OK:
		return result.GetRevision(), nil
	case statepb.Result_TOO_MANY_SESSIONS, statepb.Result_QUOTA:
		err = fmt.Errorf("%w: the cluster opens no more sessions: %s", outcome.ErrOverloaded, result.GetDetail())
	case statepb.Result_INVALID:
		err = fmt.Errorf("%w: %s", outcome.ErrInvalid, result.GetDetail())
	case statepb.Result_TOO_LARGE:
		err = fmt.Errorf("%w: %s", outcome.ErrTooLarge, result.GetDetail())
	default:
		err = fmt.Errorf("the cluster refuses to open a session: %v %s", result.GetCode(), result.GetDetail())
	}
	return 0, all.host.failed(err, outcome.NotDone)
}

// keepSession renews the node's own session until it ends. If it was lost, the node then ends it in
// the cluster too, so that locks and ephemeral keys need not wait for the time-out, which each new
// leader restarts.
func (all *sessions) keepSession(s *Session) {
	defer close(s.ended)
	all.wg.Go(s.endAtDeadline)
	var pending atomic.Int32
	for s.ctx.Err() == nil {
		pending.Add(1)
		all.wg.Go(func() {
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
	for all.hasSession(s.ID) && wakeup.Sleep(all.ctx, all.cfg.SessionGrace) {
		if all.hasSession(s.ID) {
			_ = s.End(all.ctx) // repeated until it succeeds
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
func (all *sessions) ClientSession(ctx context.Context, client string, ttl time.Duration) (*Session, error) {
	if client == "" {
		return nil, all.host.failed(fmt.Errorf("%w: a remote client needs an ID", outcome.ErrInvalid), outcome.NotDone)
	}
	var found state.Session
	var ok bool
	all.host.View(func(m *state.Machine) { found, ok = m.ClientSession(client) })
	if !ok {
		id, err := all.proposeSession(ctx, client, ttl)
		if err != nil {
			return nil, err
		}
		all.host.View(func(m *state.Machine) { found, ok = m.Session(id) })
	}

	if ok {
		s := all.clientHandle(found)
		if !all.hasSession(s.ID) { // it ended before the handle existed
			all.end([]uint64{s.ID})
		}
		if s.ctx.Err() == nil {
			return s, nil
		}
	}

	if all.ctx.Err() != nil {
		return nil, all.host.failed(context.Cause(all.ctx), outcome.NotDone)
	}
	return nil, all.host.failed(outcome.ErrSessionEnded, outcome.NotDone)
}

func (all *sessions) clientHandle(found state.Session) *Session {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.clients[found.ID]
	if s == nil || s.ctx.Err() != nil { // End failed, and the client still has the session
		s = all.newSession(found.ID, time.Duration(found.TTL)*time.Millisecond)
		all.clients[found.ID] = s
	}
	return s
}
