package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/replica"
)

const (
	// maxGrace limits the grace, which is the time that a holder has to stop working. A lease ends
	// one grace before the session can time out. The grace is a fifth of the TTL, and at most
	// maxGrace.
	maxGrace = 500 * time.Millisecond
)

// errLapsed is the cause of a lease that has reached its deadline. The session may still exist.
var errLapsed = fmt.Errorf("%w: this node knows of no renewal within its TTL", outcome.ErrSessionEnded)

// lease is an uninterrupted time for which a handle may rely on a session (S11).
//
// A lease ends before the session can time out. Its deadline follows from the renewals through this
// node, and from the renewals that the leader reports. A lease also ends before the session is
// ended on purpose. For that, it has a slot in the session's queue of handles, and endAfterHandles
// waits until that slot is gone.
type lease struct {
	replica Replica
	node    *queue.Manager
	session *consensus.Session

	ctx    context.Context
	cancel context.CancelCauseFunc
	ready  chan struct{} // closed when the handle may begin to rely on the lease
	ended  chan struct{} // closed when run returns
}

func newLease(parent context.Context, r Replica, node *queue.Manager, s *consensus.Session) *lease {
	l := &lease{replica: r, node: node, session: s, ready: make(chan struct{}), ended: make(chan struct{})}
	l.ctx, l.cancel = context.WithCancelCause(parent)
	return l
}

// run maintains the lease until it ends, and then leaves the queue of handles. If renew is true, it
// renews the session first. Otherwise the lease begins when the client has renewed the session.
func (l *lease) run(renew bool) {
	defer close(l.ended)

	var wg sync.WaitGroup
	defer wg.Wait()

	if renew {
		if err := l.session.Renew(l.ctx); err != nil {
			l.cancel(err)
			return
		}
	}

	wg.Go(l.refresh)
	for l.left() <= 0 {
		if !wakeup.Sleep(l.ctx, l.minPause()) {
			return
		}
	}

	wg.Go(l.endAtDeadline)
	l.stayRegistered()
}

// left returns the time until the deadline.
func (l *lease) left() time.Duration {
	if mutation.Bug(mutation.ClientWithoutDeadline) {
		return l.session.TTL
	}
	return l.session.Left() - l.grace()
}

func (l *lease) grace() time.Duration { return min(maxGrace, l.session.TTL/5) }

// minPause is the least time between two questions to the leader.
func (l *lease) minPause() time.Duration { return min(l.session.TTL/50, maxGrace/2) }

// expire ends the lease if it has reached its deadline. Call it when the lease is ready or has ended.
func (l *lease) expire() {
	if l.left() <= 0 {
		l.cancel(errLapsed)
	}
}

// check calls expire, and returns why the handle cannot rely on the lease, or nil.
func (l *lease) check() error {
	l.expire()
	return context.Cause(l.ctx)
}

// endAtDeadline ends the lease at its deadline. It reads the clock twice per grace instead of
// setting one timer, because timers do not run while the machine is suspended.
func (l *lease) endAtDeadline() {
	for l.check() == nil {
		wakeup.Sleep(l.ctx, min(l.left(), l.grace()/2))
	}
}

// refresh asks the leader about renewals through other nodes, more often as the deadline comes
// closer. It asks nothing while the client renews through this node in good time.
//
// It does not wait for one answer before it asks again. In a slow cluster, an answer may extend the
// lease by less than the time that the next answer takes.
func (l *lease) refresh() {
	var questions sync.WaitGroup
	defer questions.Wait()

	for wakeup.Sleep(l.ctx, max(l.left()/4, l.minPause())) {
		if l.left() < l.session.TTL/2 {
			questions.Go(l.ask)
		}
	}
}

// ask asks the leader once. It waits for one TTL at most, because a later answer could not extend
// the lease.
func (l *lease) ask() {
	ctx, cancel := context.WithTimeout(l.ctx, l.session.TTL)
	defer cancel()
	_ = l.session.Refresh(ctx) // without an answer the deadline stays
}

// stayRegistered keeps a slot in the queue of handles, from before the lease is ready until after
// its context has ended. It ends the lease when another call begins to end the session.
func (l *lease) stayRegistered() {
	session := l.session.Context() // outlasts the handle
	name := handlesQueue(l.session.ID)
	slots := queue.NewHandle(oneSession{l.replica, l.session}, "lease", l.node, queue.SessionLease)
	defer slots.Close()

	changed := make(chan struct{}, 1)
	defer l.replica.Listen(name.Name, func() { wakeup.Signal(changed) })()

	slot, err := slots.Enter(session, "", queue.Request{
		Kind:       name.Kind,
		Queue:      name.Name,
		Limit:      handleLimit,
		OnlyIfHeld: true,
	})
	if _, refused := errors.AsType[*queue.HeldError](err); refused {
		err = outcome.ErrSessionEnded
	}
	if err != nil {
		l.cancel(err)
		return
	}
	close(l.ready)

	for l.ctx.Err() == nil && slot.Context().Err() == nil && !isEnding(l.replica, l.session.ID) {
		select {
		case <-changed:
		case <-slot.Context().Done():
		case <-l.ctx.Done():
		}
	}

	// cancel returns only when all children of the context have ended, even if another goroutine is
	// canceling it at the same time.
	l.cancel(cmp.Or(context.Cause(session), outcome.ErrSessionEnded))
	_ = slot.Leave(session) // if that fails, the node keeps trying in the background
}

// oneSession is a replica with a fixed session.
type oneSession struct {
	Replica
	session *consensus.Session
}

// Session implements replica.Replica.
func (r oneSession) Session(context.Context) (replica.Session, error) {
	ctx := r.session.Context()
	return replica.Session{ID: r.session.ID, Context: ctx}, context.Cause(ctx)
}
