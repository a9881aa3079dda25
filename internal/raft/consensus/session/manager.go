package session

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/drain"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/consensus/condition"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Host is what sessions need of their replica. Its methods must be safe for concurrent use. Only
// Propose and Wait block.
type Host interface {
	// Propose returns the result of a command when this node has applied it.
	Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error)
	// View calls fn with the local state.
	View(fn func(*state.Machine))
	// SendRenewal returns false if there is no leader, or no connection to it.
	SendRenewal(request Request) bool

	// Progress returns how the node is doing at present.
	Progress() Progress
	// Problem says what keeps the node from working, "" if nothing is known.
	Problem() string
	// Lateness is like Problem, but describes a program that keeps its processors busy.
	Lateness() string

	// Go runs fn in a goroutine that the replica waits for, or returns false if the replica is
	// closed.
	Go(fn func()) bool
	// Wait blocks until ready delivers, or ctx or the replica ends.
	Wait(ctx context.Context, ready <-chan struct{}) error
	// Failed returns the error of a call.
	Failed(err error, result outcome.Outcome) error
	// TimedOut returns the cause for a call whose context has ended.
	TimedOut(ctx context.Context) error
}

// Progress says whether a node may renew its sessions (S21), and for how long (S22).
type Progress struct {
	Condition condition.Condition
	// BehindWrites says that renewals travel behind overdue writes.
	BehindWrites bool
	// Lag is how far a healthy node may be behind the commit.
	Lag       time.Duration
	Allowance Allowance
}

// Config describes the sessions of a node.
type Config struct {
	Self uint64 // the node's ID
	// TTL is the TTL of the node's own session. The node gives up the session Grace before the TTL
	// ends.
	TTL, Grace time.Duration
	// LongestTTL limits the TTL of that session when it stretches. 0 means a fixed TTL.
	LongestTTL time.Duration
	Election   time.Duration // the configured election timeout
	Late       *late.Meter   // may be nil
	// Clock returns the time since an arbitrary fixed moment, including the time for which the
	// machine was suspended.
	Clock    func() time.Duration
	Log      *slog.Logger
	Timeline *timeline.Log // may be nil
}

// Manager has this node's own session and its handles of clients' sessions. It is safe for
// concurrent use.
type Manager struct {
	ctx      context.Context
	cfg      Config
	host     Host
	renewals pendingRenewals
	renewer  atomic.Pointer[renewer] // renews the node's own session

	// opening is a mutex, held while the node's own session is opened: it contains a token while
	// unlocked.
	opening chan struct{}

	mu      sync.Mutex // guards the fields below
	own     *Session   // the latest
	clients map[uint64]*Session
	leaving bool // the node opens no other session of its own
}

// NewManager returns a manager whose sessions end with ctx.
func NewManager(ctx context.Context, cfg Config, host Host) *Manager {
	all := &Manager{
		ctx:      ctx,
		cfg:      cfg,
		host:     host,
		renewals: newPendingRenewals(),
		opening:  make(chan struct{}, 1),
		clients:  make(map[uint64]*Session),
	}
	all.opening <- struct{}{}
	return all
}

// current returns the node's own session unless it has ended, and whether the node is leaving.
func (all *Manager) current() (own *Session, leaving bool) {
	all.mu.Lock()
	own, leaving = all.own, all.leaving
	all.mu.Unlock()
	if own == nil || own.holder.Err() != nil {
		return nil, leaving
	}
	return own, leaving
}

// Ended ends the local handles of sessions that the cluster has ended.
func (all *Manager) Ended(ended []uint64) {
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

// EndMissing ends the handles of sessions that m does not have.
func (all *Manager) EndMissing(m *state.Machine) {
	all.mu.Lock()
	var missing []uint64
	if all.own != nil {
		missing = append(missing, all.own.ID)
	}
	missing = slices.AppendSeq(missing, maps.Keys(all.clients))
	all.mu.Unlock()
	all.Ended(slices.DeleteFunc(missing, func(id uint64) bool { _, ok := m.Session(id); return ok }))
}

func (all *Manager) hasSession(id uint64) (ok bool) {
	all.host.View(func(m *state.Machine) { _, ok = m.Session(id) })
	return ok
}

// Session returns this node's session and opens it if there is none. It blocks until then, or until
// ctx or the replica ends. The errors are those of Propose, outcome.ErrClosed after EndSession, and
// outcome.ErrSessionEnded if the new session has already ended.
func (all *Manager) Session(ctx context.Context) (*Session, error) {
	if s, _ := all.current(); s != nil {
		return s, nil
	}
	if err := all.host.Wait(ctx, all.opening); err != nil {
		return nil, err
	}
	defer func() { all.opening <- struct{}{} }()
	s, leaving := all.current()
	if s != nil {
		return s, nil
	}

	if leaving && !drain.IsLate(ctx) {
		return nil, all.host.Failed(outcome.ErrClosed, outcome.NotDone)
	}
	if err := all.waitFormerSession(ctx); err != nil {
		return nil, err
	}
	return all.openSession(ctx)
}

// openSession opens a session for this node and keeps it renewed. The caller holds
// Manager.opening.
func (all *Manager) openSession(ctx context.Context) (*Session, error) {
	requested, ttl := all.cfg.Clock(), fit(all.cfg.TTL, all.need(), all.longestTTL())
	id, err := all.proposeSession(ctx, "", ttl)
	if err != nil {
		return nil, err
	}

	s := all.newSession(id, ttl)
	s.own, s.holder = true, leasectx.New(s.ctx, s.expire)
	if s.renewed(requested, ttl); s.Left() < s.TTL/2 {
		// The command took a long time, but the leader counts the TTL only from its commit. The
		// session holds nothing yet.
		renewing, cancel := context.WithTimeout(ctx, s.TTL)
		_ = s.Renew(renewing) // the deadline decides
		cancel()
	}

	r := &renewer{Session: s, stretch: newStretch(ttl, all.cfg.Clock())}
	all.renewer.Store(r)
	all.mu.Lock()
	all.own = s
	all.mu.Unlock()
	if !all.host.Go(func() { all.keepSession(r) }) {
		return nil, all.host.Failed(outcome.ErrClosed, outcome.NotDone)
	}

	if !all.hasSession(id) { // it ended before the handle existed
		s.cancel(outcome.ErrSessionEnded)
	}
	if current, _ := all.current(); current == nil {
		return nil, all.host.Failed(fmt.Errorf("%w: it took too long to open it", outcome.ErrSessionEnded), outcome.NotDone)
	}
	return s, nil
}

// EndSession ends this node's session before the node shuts down, and blocks as Propose does. No
// other session begins after it, except for a context with [drain.IsLate]. It returns the errors of
// Propose; after an error the session times out.
func (all *Manager) EndSession(ctx context.Context) error {
	all.mu.Lock()
	all.leaving = true
	all.mu.Unlock()
	if err := all.host.Wait(ctx, all.opening); err != nil {
		return err
	}
	all.opening <- struct{}{}
	if s, _ := all.current(); s != nil {
		return s.End(ctx)
	}
	return all.waitFormerSession(ctx)
}

// waitFormerSession blocks until the cluster has ended the node's last session, if there was one.
func (all *Manager) waitFormerSession(ctx context.Context) error {
	all.mu.Lock()
	former := all.own
	all.mu.Unlock()
	if former == nil {
		return nil
	}
	return all.host.Wait(ctx, former.ended)
}

// proposeSession opens a session and returns its ID.
func (all *Manager) proposeSession(ctx context.Context, client string, ttl time.Duration) (uint64, error) {
	result, err := all.host.Propose(ctx, &statepb.Command{Op: &statepb.Command_OpenSession{OpenSession: &statepb.OpenSession{
		Member: all.cfg.Self, Client: client, TtlMs: uint64(max(ttl, 0) / time.Millisecond),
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
	return 0, all.host.Failed(err, outcome.NotDone)
}

// keepSession renews the node's own session until it ends. If the node has lost the session, it
// also ends the session in the cluster. Otherwise locks and ephemeral keys would wait for the
// timeout, which each new leader restarts.
func (all *Manager) keepSession(r *renewer) {
	s := r.Session
	defer close(s.ended)
	all.host.Go(s.endAtDeadline)
	r.run()

	// Users of the session need the grace period to stop, as before a time-out (S11).
	for all.hasSession(s.ID) && wakeup.Sleep(all.ctx, s.grace(all.presentTTL())) {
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
// the time since its last renewal. ClientSession blocks as Propose does, unless this node's state
// already has the session. That state may lag behind, so the session's Context may end soon.
//
// Errors are those of Propose, outcome.ErrOverloaded if the cluster has too many sessions,
// outcome.ErrSessionEnded if it ended before it could be used, and others for an invalid client ID
// or TTL.
func (all *Manager) ClientSession(ctx context.Context, client string, ttl time.Duration) (*Session, error) {
	if client == "" {
		return nil, all.host.Failed(fmt.Errorf("%w: a remote client needs an ID", outcome.ErrInvalid), outcome.NotDone)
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
			all.Ended([]uint64{s.ID})
		}
		if s.ctx.Err() == nil {
			return s, nil
		}
	}

	if all.ctx.Err() != nil {
		return nil, all.host.Failed(context.Cause(all.ctx), outcome.NotDone)
	}
	return nil, all.host.Failed(outcome.ErrSessionEnded, outcome.NotDone)
}

func (all *Manager) clientHandle(found state.Session) *Session {
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.clients[found.ID]
	if s == nil || s.ctx.Err() != nil { // End failed, and the client still has the session
		s = all.newSession(found.ID, time.Duration(found.TTL)*time.Millisecond)
		all.clients[found.ID] = s
	}
	return s
}
