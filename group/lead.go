package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/queue"
)

const (
	leaveTimeout       = 5 * time.Second
	minPause, maxPause = 50 * time.Millisecond, 5 * time.Second
	// fitMemberTime is how long a draining member delays its function. A fit member may be about to
	// join, or to join again.
	fitMemberTime = time.Second
)

// Lead joins the group, waits until the member is among the first n, and runs fn. In a program of
// package replica, use Replica.Lead, which also starts fn again after an error.
//
// The context of fn ends when ctx ends, or when the position is about to be lost. It always ends
// before another member can take the position. fn must return soon after that. The member keeps its
// position until fn has returned, if the session lasts that long. [MemberOf] returns the member
// from the context, for example for kv.IfHeld or [Member.WatchPosition].
//
// Node.Leave also ends the context of fn, after it has given the node's running handlers a head
// start. From then on, the member keeps its position until fn and the handlers have returned, for
// at most the node's DrainTimeout. If fn is still running after ten seconds and after the
// DrainTimeout, the node reports the finding work-not-stopped.
//
// To stop a program, call Node.Leave while Lead runs. Lead then returns kith.ErrClosed. Do not let a
// signal end ctx: running requests would lose their leader.
//
// If the position is lost while fn runs, because the session ended or because of Revoke, Lead waits
// until fn returns, ignores the result, and begins again. It never runs fn twice at the same time.
// While the node has lost its state or is removed from the cluster, Lead waits until the node is a
// member again.
//
// While the node drains (see kith's Node.Drain), the member gives way to members on other nodes: its
// context ends with ErrRevoked, and it joins again behind them. One leader stops for each member that
// can replace it. If there is none, only the first leader stops, to become the last.
//
// Lead blocks until one of these happens:
//
//   - fn returns while the member has its position. Lead returns the result of fn.
//   - ctx or the node ends.
//   - Join fails for a reason that is not temporary.
//
// Lead then leaves the group. If that takes longer than five seconds, it continues in the
// background. Lead's own errors have the outcome Unknown once fn has run, and NotDone before.
func (g *Group) Lead(ctx context.Context, n int, fn func(context.Context) error, options ...JoinOption) error {
	const op = "lead"
	if err := g.checkFirst(n); err != nil {
		return notDone(op, g.name, err)
	}
	if fn == nil {
		return notDone(op, g.name, fmt.Errorf("%w: the function is nil", ErrInvalid))
	}

	result := outcome.NotDone // until fn has run
	fail := func(err error) error { return outcome.Exactly(op, g.name, err, result) }

	options = append(slices.Clip(options), func(o *joinOptions) { o.request.GivesWay = n })

	var last *Member
	defer func() {
		if last != nil {
			last.slot.Abandon() // in case it was kept for a Join that did not happen
		}
	}()

	backoff := retry.Backoff{Min: minPause, Max: maxPause}
	for {
		member, err := g.Join(ctx, options...)
		if err != nil && (ctx.Err() != nil || !queue.Temporary(err)) {
			return fail(err)
		}
		if err == nil {
			last = member
			ran, err := member.lead(ctx, n, fn)
			if err != errPositionLost {
				return err
			}
			if ran {
				result = outcome.Unknown
			}
			if ran || context.Cause(member.Context()) == ErrRevoked {
				backoff.Reset()
			}
		}

		g.queues.AwaitStop(ctx) // the program may exit when Lead returns, so wait for a Leave in progress
		if ctx.Err() != nil {
			return fail(context.Cause(ctx))
		}

		select {
		case <-time.After(retry.Jitter(backoff.Next())):
		case <-ctx.Done():
			return fail(context.Cause(ctx))
		case <-g.replica.Context().Done():
			return fail(context.Cause(g.replica.Context()))
		}
	}
}

var errPositionLost = errors.New("group: the position was lost")

// lead runs fn when the member is among the first n, and leaves the group. The error is
// errPositionLost if Lead must begin again.
func (m *Member) lead(ctx context.Context, n int, fn func(context.Context) error) (ran bool, err error) {
	defer func() { // also if fn panics
		if err == errPositionLost && m.slot.IsInterrupted() && m.slot.AwaitLease(ctx) == nil {
			return // keep the slot: the next Join takes it over
		}

		if ran {
			m.slot.AwaitHandlers()
		}
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
		defer cancel()
		m.Leave(ctx)
	}()
	if err = m.slot.Await(ctx, n); err == nil && m.group.queues.Drains() {
		wakeup.Sleep(m.Context(), fitMemberTime)
	}
	if err != nil || ctx.Err() != nil {
		return false, errPositionLost
	}
	// run is a child of the member's context, so it ends before another member can take the
	// position. The member's context has the values of ctx.
	run, cancel := context.WithCancelCause(context.WithValue(m.Context(), memberKey{}, m))
	defer cancel(nil)
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	if deadline, ok := ctx.Deadline(); ok {
		var stop context.CancelFunc
		run, stop = context.WithDeadline(run, deadline)
		defer stop()
	}

	defer m.slot.BeginFunction(run)()
	if m.Context().Err() != nil { // the node is leaving
		return false, errPositionLost
	}

	err = fn(leasectx.Inherit(run))
	if cause := context.Cause(m.Context()); cause == nil || cause == ErrLeft { // fn may call Leave
		return true, err
	}
	if ctx.Err() != nil && err != nil {
		return true, err
	}
	return true, errPositionLost // fn may have returned after the position was lost
}

type memberKey struct{}

// MemberOf returns the leading member from the context that Lead passes to its function. It returns
// nil for any other context.
func MemberOf(ctx context.Context) *Member {
	m, _ := ctx.Value(memberKey{}).(*Member)
	return m
}
