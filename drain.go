package kith

import (
	"context"
	"log/slog"
	"time"

	"github.com/kith-go/kith/internal/base/drain"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/transport"
)

// maxHeadStart limits how long Leave waits for handlers before it stops the functions of
// Group.Lead. There must be a limit, because a handler may itself be waiting for such a function's
// context to end.
const maxHeadStart = 2 * time.Second

// headStartOvertime replaces maxHeadStart once the context of Leave has ended. drainWork adds the time
// that the wait has used to finishOvertime and workOvertime.
const headStartOvertime = 250 * time.Millisecond

// workDrain is the part of Leave that waits for the program. Three kinds of work stop, in this
// order: handlers of requests, the functions that Group.Lead runs, and the holders of locks and of
// positions in groups. Each kind may depend on the kinds after it.
type workDrain struct {
	node    *Node
	began   time.Time
	timeout time.Duration // the DrainTimeout
	grace   time.Duration // how long holders get to release their locks and positions
	removes bool          // the node is about to remove its entry, after which handlers cannot use the cluster

	functions queue.Holders      // the functions of Lead that Leave waits for
	handled   <-chan struct{}    // closed when the handlers have finished, or after giveUp()
	giveUp    context.CancelFunc // ends the wait for the handlers
}

// drainWork refuses new requests, and waits for handlers, functions and holders. ctx is the context
// of Leave. After ctx has ended, the work gets a little more time; see workOvertime. If that is not
// enough, drainWork returns context.Cause(ctx).
func (n *Node) drainWork(ctx context.Context, steps *drain.Overtime, removes bool) error {
	defer n.queues.FinishStop()
	if n.running.Err() != nil {
		return nil
	}

	handling, giveUp := context.WithCancel(n.running)
	defer giveUp()
	handled := make(chan struct{})
	functions := n.queues.BeginStop(handled)
	n.lateCalls.Begin()
	n.duties.BeginStop()
	go func() { // workDrain.finish waits for this goroutine
		defer close(handled)
		n.messages.DrainRequests(handling)
		n.duties.AwaitLeaders(handling)
	}()

	w := workDrain{
		node:      n,
		began:     time.Now(),
		timeout:   n.DrainTimeout(),
		grace:     min(n.DrainTimeout(), n.sessionGrace()),
		removes:   removes,
		functions: functions.Except(ctx),
		handled:   handled,
		giveUp:    giveUp,
	}
	defer time.AfterFunc(slowStop, func() { n.logWork(slog.LevelInfo, "waiting for work to finish", w.functions) }).Stop()

	w.giveHeadStart(ctx, functions)
	functions.Stop()

	used := min(time.Since(w.began), headStartOvertime)
	due := time.Now().Add(w.timeout)
	return steps.Run(workOvertime+used, func(ctx context.Context) {
		steps.Run(finishOvertime+used, func(ctx context.Context) { w.awaitWithLocks(ctx, due) })
		w.finish(ctx, due)
	})
}

// giveHeadStart waits for the handlers to finish before the functions of Lead are stopped. It
// returns early if no function is running. A function that has itself called Leave counts as
// running.
func (w workDrain) giveHeadStart(ctx context.Context, functions queue.Holders) {
	own := drain.NewOvertime(ctx) // draining the shards may have used up the overtime of Leave
	defer own.Close()

	own.Run(headStartOvertime, func(ctx context.Context) {
		ctx, cancel := w.until(ctx, w.began.Add(min(w.timeout, maxHeadStart)))
		defer cancel()

		for functions.AnyFunctionRuns() {
			select {
			case <-time.After(stopPoll):
			case <-w.handled:
				return
			case <-ctx.Done():
				return
			}
		}
	})
}

// awaitWithLocks waits for the functions and handlers while their locks are still valid. The locks
// end at due.Add(-w.grace), and so does the wait for the functions. The wait for the handlers lasts
// at least as long, and at least until DrainTimeout has passed since w.began.
func (w workDrain) awaitWithLocks(ctx context.Context, due time.Time) {
	locksEnd := due.Add(-w.grace)
	functions, cancel := w.until(ctx, locksEnd)
	defer cancel()
	w.functions.Wait(functions)

	handlersEnd := later(locksEnd, w.began.Add(w.timeout))
	handlers, cancel := w.until(ctx, handlersEnd)
	defer cancel()
	w.awaitHandlers(handlers)

	// Messages that have just arrived get at least w.grace to finish, even if other work has used
	// up the time.
	messages, cancel := w.until(ctx, later(handlersEnd, time.Now().Add(w.grace)))
	defer cancel()
	if w.removes {
		w.node.messages.Drain(messages) // senders wait from now on, and fail when this node's entry is removed
	}
	w.node.lateCalls.Pause(messages)
}

// finish ends the contexts of the holders, and gives the holders w.grace to release their locks and
// positions. The argument due is the deadline for functions and handlers. If there are holders,
// finish extends that deadline to at least the end of the grace.
func (w workDrain) finish(ctx context.Context, due time.Time) {
	holders := w.node.queues.StopAll()
	graceEnd := time.Now().Add(w.grace)
	if len(holders) > 0 {
		due = later(due, graceEnd)
	}
	ctx, cancel := w.until(ctx, due)
	defer cancel()

	grace, cancel := w.until(ctx, graceEnd)
	defer cancel()
	holders.Wait(grace) // includes a holder that passed its context to Leave, perhaps in another goroutine
	w.functions.Wait(ctx)

	w.awaitHandlers(ctx)
	w.giveUp()
	<-w.handled
	w.node.messages.DrainRequests(ctx) // handles messages that the holders sent as they stopped

	if others := holders.Except(ctx); ctx.Err() != nil || len(others.Working()) > 0 {
		w.node.logWork(slog.LevelWarn, "leaving before all work has stopped", others,
			"timeout", w.timeout, "remedy", "raise the node's DrainTimeout (--grace)")
	}
}

func (w workDrain) awaitHandlers(ctx context.Context) {
	select {
	case <-w.handled:
	case <-ctx.Done():
	}
}

// until returns a child of ctx. The child ends at the deadline, or when the node begins to close.
func (w workDrain) until(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	forget := context.AfterFunc(w.node.running, cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// passLate is middleware that registers each handler call with n.lateCalls once a stop has begun.
// Leave pauses n.lateCalls to hold new calls back while it ends the node's session.
func (n *Node) passLate(next transport.Handler) transport.Handler {
	return func(ctx context.Context, m transport.Message) (transport.Message, error) {
		if n.lateCalls.Begun() {
			ctx = n.lateCalls.Enter(ctx)
			defer n.lateCalls.Exit()
		}
		return next(ctx, m)
	}
}

// drainMessages finishes the one-way messages that have arrived during the stop.
func (n *Node) drainMessages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, n.DrainTimeout())
	defer cancel()

	if n.messages.Drain(ctx); ctx.Err() != nil {
		n.logWork(slog.LevelWarn, "leaving before all messages are handled", nil)
	}
}

// logUnhandled logs how many one-way messages the stop has lost. failedBefore is the number of
// messages that had already failed when the stop began. The message port must be closed.
func (n *Node) logUnhandled(failedBefore int64) {
	if lost := n.messages.OneWayStats().Unhandled - failedBefore; lost > 0 {
		n.log.Warn("accepted messages were not handled during the stop", "messages", lost,
			"remedy", "keep handlers and their consumers running until Leave returns, and outside Lead; if they are slow, raise DrainTimeout")
	}
}

// endLateSession ends the final session, which handlers may have opened for messages that arrived
// during the stop.
func (n *Node) endLateSession(ctx context.Context) {
	if !n.lateCalls.Used() {
		return
	}

	grace, cancel := context.WithTimeout(ctx, n.sessionGrace())
	defer cancel()
	n.queues.StopLate().Wait(grace)
	n.raft.EndSession(ctx)
}
