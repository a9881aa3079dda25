package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/consensus/backlog"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Session is a lease in the cluster: locks and ephemeral keys that belong to it stay until it ends.
// Its methods are safe for concurrent use.
//
// The node renews its own session ([Manager.Session]) and learns that it has ended before the
// cluster acts on it (S11). A remote client renews its session itself ([Manager.ClientSession]).
type Session struct {
	// ID is the revision at which the session was opened.
	ID uint64
	// TTL is the TTL with which the session was opened. The TTL of a node's own session can change
	// later.
	TTL time.Duration

	all    *Manager
	own    bool // it is the node's own session
	ctx    context.Context
	cancel context.CancelCauseFunc
	holder context.Context // ctx; for the node's own session, it looks at the clock

	// For the node's own session: until is the holder's deadline by the replica's clock, and ended
	// is closed when the cluster has ended the session too.
	until atomic.Int64
	ended chan struct{}

	// grants has the revisions of grants and revocations that leaders have reported.
	grants backlog.Backlog
}

func (all *Manager) newSession(id uint64, ttl time.Duration) *Session {
	s := &Session{ID: id, TTL: ttl, all: all, ended: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancelCause(all.ctx)
	s.holder = s.ctx
	return s
}

// Context ends with outcome.ErrSessionEnded as its cause as soon as the node's own session may have
// ended, and with outcome.ErrClosed when the replica is closed. Its methods Err and Done check the
// clock.
//
// The context of a client's session ends when this node has applied the end of the session, or
// after [Session.End]: other nodes may renew the session, so this node cannot decide that it has
// expired. Holders use [Session.Left].
func (s *Session) Context() context.Context { return s.holder }

// renewed moves the holder's deadline after a renewal that was requested at the given time (S11).
func (s *Session) renewed(requested, ttl time.Duration) {
	until := int64(requested + Shortest(ttl) - s.grace(ttl))
	for before := s.until.Load(); before < until && !s.until.CompareAndSwap(before, until); {
		before = s.until.Load()
	}
}

// grace returns how long before the end of a TTL the holder gives up. The holders of a stretched
// session are likely to be late, so their grace period also grows, by an eighth of the added time.
func (s *Session) grace(ttl time.Duration) time.Duration {
	if !s.own {
		return s.all.cfg.Grace
	}
	return s.all.cfg.Grace + (ttl-s.all.cfg.TTL)/8
}

// Left returns the minimum time for which the cluster will keep the session, unless the session is
// ended on purpose. The result is based on the calls of Renew and Refresh on this node, and is not
// positive before the first such call.
func (s *Session) Left() time.Duration {
	now := s.all.cfg.Clock() // first; see untilDeadline
	until := time.Duration(s.until.Load())
	if until == 0 {
		return 0
	}
	return until + s.all.cfg.Grace - now
}

// maxSleep returns the longest time between two checks of the clock. Timers do not run while the
// machine is suspended, so the result is less than the grace period.
func (s *Session) maxSleep() time.Duration {
	return min(max(s.all.cfg.Grace/2, time.Millisecond), 250*time.Millisecond)
}

// untilDeadline returns the time until the holder's deadline. It reads the clock first: a goroutine
// that loses its CPU in between must not compare an old deadline with a new time.
func (s *Session) untilDeadline() time.Duration {
	now := s.all.cfg.Clock()
	return time.Duration(s.until.Load()) - now
}

// errNotRenewed is in the cause of a session that has reached the holder's deadline.
var errNotRenewed = fmt.Errorf("%w: it was not renewed through this node", outcome.ErrSessionEnded)

// expire ends the node's own session if it was not renewed in time.
func (s *Session) expire() {
	if s.untilDeadline() > 0 || s.ctx.Err() != nil {
		return
	}

	err := fmt.Errorf("%w within %v", errNotRenewed, s.all.presentTTL())
	if lateness := s.all.host.Lateness(); lateness != "" {
		err = fmt.Errorf("%w: %s", err, lateness)
	}
	s.cancel(err)
}

// endAtDeadline calls expire at the deadline, for holders that only wait and never check the clock.
// It also reports a session that has expired.
func (s *Session) endAtDeadline() {
	for s.expire(); s.ctx.Err() == nil; s.expire() {
		wakeup.Sleep(s.ctx, min(s.untilDeadline(), s.maxSleep()))
	}
	if !errors.Is(context.Cause(s.ctx), errNotRenewed) {
		return
	}

	cause := cmp.Or(s.all.host.Lateness(), s.all.host.Problem(), fmt.Sprintf("no leader has renewed it within %v", s.all.presentTTL()))
	s.all.cfg.Log.Warn("session was not renewed in time", "session", s.ID, "cause", cause)
	s.all.cfg.Timeline.Add(timeline.Event{
		Kind:  timeline.Session,
		Text:  "it has given up its session, with its locks",
		Cause: cause,
	})
}

// End ends the session: first its Context, then its locks and ephemeral keys. It blocks as Propose
// does and returns its errors. After an error the session times out. Ending a session twice is not
// an error.
func (s *Session) End(ctx context.Context) error {
	s.cancel(outcome.ErrSessionEnded)
	_, err := s.all.host.Propose(ctx, &statepb.Command{Op: &statepb.Command_EndSession{EndSession: &statepb.EndSession{Session: s.ID}}})
	return err
}
