package kith

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/drain"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/wakeup"
)

// How long after the end of its context each step of Leave may continue. The program's work cannot
// use up the time of the steps that other nodes depend on, and all end within three seconds.
const (
	headStartOvertime = 250 * time.Millisecond // what handlers use of it is added to the next two
	finishOvertime    = time.Second            // services, shards, and work that still has its locks
	workOvertime      = finishOvertime + maxSessionGrace
	handOverOvertime  = 2500 * time.Millisecond
	gossipOvertime    = 1900 * time.Millisecond // an announcement can take a second longer
	messagesOvertime  = 2700 * time.Millisecond
	callsOvertime     = 2900 * time.Millisecond
	closeOvertime     = 2950 * time.Millisecond
)

// How long after the DrainTimeout each step of Leave may continue, so that a head start and the grace
// of holders take their time from these. With a second each for services and the log, all end within
// Leave's thirteen seconds.
const (
	hopsLimit     = time.Second     // of the requests that package forward passes on
	handOverLimit = 7 * time.Second // gossip follows, with two and a half
	messagesLimit = 8 * time.Second
	callsLimit    = 10 * time.Second
	// retireTime is added to these limits for Retire.
	retireTime = 5 * time.Second
)

const (
	// handlerPatience is how long after the drain Leave returns without the handlers that ignore
	// their contexts.
	handlerPatience = 10 * time.Second
	// stopPoll is the time between two looks at work that is stopping.
	stopPoll = 2 * time.Millisecond
	// slowStop is how long a step waits for the program before it logs that.
	slowStop = time.Second
	// maxLoggedHolders limits the holders that one record names.
	maxLoggedHolders = 10
)

// Close ends the node at once. Other nodes see it as failed, and holders get no time to stop: use
// [Node.Leave] for an orderly end.
//
// Close first closes the message port and ends the contexts of handlers, whose replies are lost. While
// one of them runs and the node holds a lock, a shard or the lead of a group, Close waits for the
// session's grace at most, half a second by default.
// Then it ends all contexts, stops Raft and closes the control port. At last it waits for the handlers,
// unless Leave has given up on them, so handlers must not call it. It waits one second at most for
// the log. A second Close returns the result of the first.
func (n *Node) Close() error {
	if killed := n.host.Killed; killed != nil && killed() {
		return n.end(ErrClosed)
	}

	n.shutDown(ErrClosed, n.sessionGrace())
	n.awaitProgram(context.Background())
	return n.closeErr
}

// Leave finishes the work in progress, leaves the cluster and closes the node. Other nodes see this
// one as left, not failed. It stays in the peers list and can start again; see also [Node.Retire].
//
// Stop a program in this order: drain its HTTP servers, call Leave, and only then end what its
// handlers need, such as workers and databases. Do not call Unhandle or end the context of Lead
// before. Leave logs how many messages from [Node.Send] it has accepted but not handled.
// Behind a load balancer, fail /readyz and wait before the servers close; see docs/balancers.md.
//
//  1. [Node.CheckReady] fails. The node removes the instances of its services, then drains its
//     shards and hands them over; see shard.Set.Run.
//  2. New requests fail with transport.ErrUnreachable and the outcome [NotDone], so that callers ask
//     another node. Running handlers and queued messages get Config.DrainTimeout to finish.
//  3. The functions of Lead see their contexts end with [ErrSessionEnded], and get a DrainTimeout of
//     their own. The handlers may need them, and so get a head start: until they have finished, but
//     two seconds or the DrainTimeout at most.
//  4. The contexts of locks and members end in the same way, once the handlers and functions have
//     finished or are out of time. Holders get the session's grace, half a second by default, to
//     release. For the functions, that grace is the last part of their DrainTimeout.
//  5. Each [Client] that has held something is closed. The session ends, which passes on all that is
//     still held. Another voter takes over leadership if this node has it. A learner takes over its
//     vote; without one, five voters become three, and three stay as they are.
//  6. The node announces that it has left. Until then it handles messages from [Node.Send], which get
//     another DrainTimeout to finish. They wait during steps 4 and 5. After those, a handler that
//     passes its context gets its locks and ephemeral keys in a last session.
//  7. This node's own calls finish, new ones fail with [ErrClosed], and the node closes.
//
// An idle node leaves within three seconds. After the shards, Leave takes up to thirteen seconds more
// than the DrainTimeout if a learner is catching up, there is no quorum, or a handler ignores its
// context. Leave logs work that does not stop, and returns without it.
//
// If ctx ends first, or has ended before the call, Leave takes the same steps within three seconds.
// The head start gets a quarter of a second, and the program's work one and a half. If that cuts a
// step short, Leave returns the cause of ctx.
//
// A handler that outlasts the head start cannot use the context of Lead. It should write with its own
// context and kv.IfHeld(group.MemberOf(leading)), where leading is the context of Lead's function.
//
// Handlers must not call Leave. A function of Lead may: pass the function's context, or Leave
// waits the whole DrainTimeout for its own caller.
func (n *Node) Leave(ctx context.Context) error { return n.leave(ctx, false) }

// Retire is [Node.Leave] for a node that will not return: it also removes the node from the peers
// list of the whole cluster. If that leaves two peers, they have one voter. A retired node that is
// started again fails its calls with [ErrRemoved], unless Config.Join adds it again.
//
// A removed node cannot use the cluster, so a peer handles its last messages in step 4. From then on,
// [Node.Send] to it waits, and fails with transport.ErrNoPeer once the entry is removed.
//
// Retire blocks up to five seconds longer than Leave, and closes the node in any case. Beside the
// errors of Leave, it returns why the entry was not removed: the errors of [Node.EditPeers], such
// as [ErrNoQuorum], or that the node is the last peer.
func (n *Node) Retire(ctx context.Context) error { return n.leave(ctx, true) }

// DrainTimeout returns how long [Node.Leave] waits for work in progress: Config.DrainTimeout, or
// its default.
func (n *Node) DrainTimeout() time.Duration { return n.cfg.DrainTimeout }

// leave is the sequence of an orderly stop.
func (n *Node) leave(ctx context.Context, retires bool) error {
	first := !n.leaving.Swap(true)
	failedBefore := n.messages.OneWayStats().Failed
	ctx, cancel := outlastHolder(ctx)
	defer cancel()
	steps := drain.NewOvertime(ctx)
	defer steps.Close()

	lateShards := steps.Run(finishOvertime, n.drainShards)
	drained := time.Now().Add(max(n.DrainTimeout(), 0)) // at the latest
	limit := drained.Add
	if retires {
		limit = drained.Add(retireTime).Add
	}
	lateWork := n.drainWork(ctx, steps, retires && !n.cfg.Observer)
	steps.RunUntil(workOvertime, drained.Add(hopsLimit), n.duties.FinishHops)
	if n.running.Err() != nil {
		_ = steps.Run(messagesOvertime, n.awaitShutDown) // the next steps report that the node is closed
	}

	var raftErr, gossipErr error
	n.handles.Close()
	steps.RunUntil(handOverOvertime, limit(handOverLimit), func(ctx context.Context) { raftErr = n.handOver(ctx, retires) })
	n.stop()
	n.queues.AdmitLate()
	n.lateCalls.Resume()
	steps.Run(gossipOvertime, func(ctx context.Context) {
		if gossipErr = context.Cause(ctx); gossipErr == nil {
			gossipErr = translateClosed(n.gossip.Leave(ctx))
		}
	})

	lateMessages := steps.RunUntil(messagesOvertime, limit(messagesLimit), n.drainMessages)
	steps.RunUntil(callsOvertime, limit(callsLimit), func(ctx context.Context) {
		n.endLateSession(ctx)
		n.raft.FinishLeave(ctx)
	})

	n.shutDown(ErrClosed, 0)
	if first {
		n.logUnhandled(failedBefore)
	}

	patience := max(handlerPatience-max(time.Since(drained), 0), slowStop)
	lateHandlers := steps.RunUntil(closeOvertime, time.Now().Add(patience), n.awaitProgram)
	return errors.Join(raftErr, cmp.Or(lateShards, lateWork, gossipErr, lateMessages, lateHandlers), n.closeErr)
}

// handOver ends the node's duties in consensus.
func (n *Node) handOver(ctx context.Context, retires bool) error {
	if retires {
		return n.raft.Retire(ctx)
	}

	n.raft.Leave(ctx)
	return nil
}

// awaitShutDown waits for a Close or another Leave that has come further. Their handlers still need
// the session.
func (n *Node) awaitShutDown(ctx context.Context) {
	select {
	case <-n.ctx.Done():
	case <-ctx.Done():
	}
}

// outlastHolder returns ctx without a future end by ErrSessionEnded. Leave itself ends the context of
// a holder in that way, which is no reason to hurry. A context with a deadline stays as it is.
func outlastHolder(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, hasDeadline := ctx.Deadline(); hasDeadline || ctx.Err() != nil {
		return ctx, func() {}
	}

	detached, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	forget := context.AfterFunc(ctx, func() {
		if cause := context.Cause(ctx); !errors.Is(cause, ErrSessionEnded) {
			cancel(cause)
		}
	})
	return detached, func() {
		forget()
		cancel(nil)
	}
}

// drainShards withdraws the services, and hands the shards over.
func (n *Node) drainShards(ctx context.Context) {
	n.services.Withdraw(ctx)

	defer time.AfterFunc(slowStop, func() { n.log.Info("waiting for shards to drain") }).Stop()
	n.shards.Drain(ctx)
}

// sessionGrace returns the time that a holder has to stop (S11).
func (n *Node) sessionGrace() time.Duration { return min(maxSessionGrace, n.cfg.SessionTTL/8) }

// logWork logs the holders and handlers that still work, if there are any. more has further attributes.
func (n *Node) logWork(level slog.Level, message string, holders queue.Holders, more ...any) {
	var attrs []any
	if names := holders.Working(); len(names) > 0 {
		attrs = append(attrs, "holders", names[:min(len(names), maxLoggedHolders)])
	}
	if n.messages != nil {
		if subjects := n.messages.Running(); len(subjects) > 0 {
			attrs = append(attrs, "handlers", subjects)
		}
	}

	if len(attrs) > 0 {
		n.log.Log(context.Background(), level, message, append(attrs, more...)...)
	}
}

// ending is the state of a node's end.
type ending struct {
	closeOnce sync.Once
	closed    chan struct{} // see once
	closeErr  error

	// program ends when the program's code has returned, or Leave has given up on it.
	program     context.Context
	stopWaiting context.CancelFunc
	closeLog    sync.Once
}

// once runs the first call's shutDown, and has all calls wait for it. They wait on a channel, because
// virtual time stands still while a goroutine waits for a sync.Once.
func (e *ending) once(shutDown func()) {
	first := false
	e.closeOnce.Do(func() { first, e.closed = true, make(chan struct{}) })
	if first {
		shutDown()
		close(e.closed)
	}
	<-e.closed
}

// end is Close with a cause, and without a grace for handlers: the node must stop at once.
func (n *Node) end(cause error) error {
	n.shutDown(cause, 0)
	n.awaitProgram(context.Background())
	return n.closeErr
}

// shutDown stops everything in the reverse order of its start. It waits for the program only as
// closeMessages does.
func (n *Node) shutDown(cause error, grace time.Duration) {
	n.once(func() {
		n.stop()

		var errs []error
		if n.messages != nil {
			errs = append(errs, n.closeMessages(grace))
		}
		if n.broadcasts != nil {
			n.broadcasts.Close()
		}
		if n.raft != nil {
			n.raft.Close()
		}
		n.wg.Wait()

		if n.gossip != nil {
			n.gossip.Close()
		}
		if n.link != nil {
			// After all others: a closed port tells the peers that this process is dead (S12).
			errs = append(errs, n.link.Close())
		}
		n.network.Close()
		if n.dirLock != nil {
			errs = append(errs, n.dirLock.Close())
		}

		n.list.Close(ErrClosed)
		n.cancel(cause)
		n.stragglers.Close()
		n.closeErr = errors.Join(errs...)

		n.program, n.stopWaiting = context.WithCancel(context.Background())
		go n.joinProgram()
	})
}

// closeMessages closes the message port, and ends the contexts of handlers. It waits for the handlers
// within grace, and only while the node holds something that they may be working under.
func (n *Node) closeMessages(grace time.Duration) error {
	var holding sync.WaitGroup
	defer holding.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), grace)
	defer cancel()

	holding.Go(func() {
		defer cancel()
		for ctx.Err() == nil && n.queues.Holds() {
			wakeup.Sleep(ctx, stopPoll)
		}
	})
	return n.messages.Shutdown(ctx)
}

// joinProgram waits for the goroutines that run code of the program: handlers, and the checks of
// services.
func (n *Node) joinProgram() {
	defer n.stopWaiting()

	if n.messages != nil {
		_ = n.messages.Close() // shutDown has the error
	}
	if n.queues != nil {
		n.queues.Close()
	}
}

// awaitProgram waits for joinProgram until ctx ends, and then closes the log.
func (n *Node) awaitProgram(ctx context.Context) {
	defer n.closeLog.Do(n.logs.Close)

	for slow := time.After(slowStop); ; {
		select {
		case <-n.program.Done():
			return
		case <-slow:
			n.logWork(slog.LevelWarn, "the node is closed, and waits for handlers that ignore their contexts", nil)
		case <-ctx.Done():
			n.logWork(slog.LevelWarn, "leaving handlers behind that ignore their contexts", nil)
			n.stopWaiting()
			return
		}
	}
}
