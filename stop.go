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
)

// How long after the end of its context each step of Leave may continue. The program's work cannot
// use up the time of the steps that other nodes depend on, and all end within three seconds.
const (
	finishOvertime   = time.Second // services, shards, and work that still has its locks
	workOvertime     = finishOvertime + maxSessionGrace
	handOverOvertime = 2500 * time.Millisecond
	gossipOvertime   = 1900 * time.Millisecond // an announcement can take a second longer
	closeOvertime    = 2950 * time.Millisecond
)

const (
	// handlerPatience is how long after the drain Leave returns without the handlers that ignore
	// their contexts. With a second each for services and the log, it is within Leave's thirteen.
	handlerPatience = 10 * time.Second
	// slowStop is how long a step waits for the program before it logs that.
	slowStop = time.Second
	// maxLoggedHolders limits the holders that one record names.
	maxLoggedHolders = 10
)

// Close ends the node at once. Other nodes see it as failed, and holders get no time to stop: use
// [Node.Leave] for an orderly end. Close ends all contexts, stops Raft and closes the ports. Then it
// waits for the handlers of messages, unless Leave has given up on them, so handlers must not call
// it. It waits one second at most for the log. A second Close returns the result of the first.
func (n *Node) Close() error { return n.end(ErrClosed) }

// Leave finishes the work in progress, leaves the cluster and closes the node. Other nodes see this
// one as left, not failed. It stays in the peers list and can start again; see also [Node.Retire].
//
//  1. [Node.CheckReady] fails. The node removes the instances of its services, then drains its
//     shards and hands them over; see shard.Set.Run.
//  2. New requests fail with transport.ErrUnreachable and the outcome [NotDone], so that callers ask
//     another node. The functions of Lead see their contexts end with [ErrSessionEnded]. They,
//     running handlers and queued messages share one Config.DrainTimeout to finish.
//  3. The contexts of locks and members end in the same way. Holders get the session's grace, half
//     a second by default, to release. This step begins early enough to end within the DrainTimeout.
//  4. Each [Client] that has held something is closed. The session ends, which passes on all that is
//     still held. Another voter takes over leadership if this node has it. A learner takes over its
//     vote; without one, five voters become three, and three stay as they are.
//  5. This node's own calls finish, new ones fail with [ErrClosed], and the node closes.
//
// The last two steps take one or two seconds. They take up to thirteen if a learner is catching up,
// there is no quorum, or a handler ignores its context. Leave logs work that does not stop, and
// returns without it.
//
// If ctx ends first, or has ended before the call, Leave takes the same steps within three seconds,
// of which the program's work gets half. If that cuts a step short, Leave returns the cause of ctx.
//
// Handlers must not call Leave. A function of Lead may: pass the function's context, or Leave
// waits the whole DrainTimeout for its own caller.
func (n *Node) Leave(ctx context.Context) error {
	return n.leave(ctx, func(ctx context.Context) error {
		n.raft.Leave(ctx)
		return nil
	})
}

// Retire is [Node.Leave] for a node that will not return: it also removes the node from the peers
// list of the whole cluster. If that leaves two peers, they have one voter. A retired node that is
// started again fails its calls with [ErrRemoved], unless Config.Join adds it again.
//
// Retire blocks up to five seconds longer than Leave, and closes the node in any case. Beside the
// errors of Leave, it returns why the entry was not removed: the errors of [Node.EditPeers], such
// as [ErrNoQuorum], or that the node is the last peer.
func (n *Node) Retire(ctx context.Context) error { return n.leave(ctx, n.raft.Retire) }

// DrainTimeout returns how long [Node.Leave] waits for work in progress: Config.DrainTimeout, or
// its default.
func (n *Node) DrainTimeout() time.Duration { return n.cfg.DrainTimeout }

// leave is the sequence of an orderly stop. handOver ends the node's part in consensus.
func (n *Node) leave(ctx context.Context, handOver func(context.Context) error) error {
	n.leaving.Store(true)
	ctx, cancel := outlastHolder(ctx)
	defer cancel()
	steps := drain.NewOvertime(ctx)
	defer steps.Close()

	lateShards := steps.Run(finishOvertime, n.drainShards)
	lateWork := steps.Run(workOvertime, func(ctx context.Context) { n.drainWork(ctx, steps) })
	giveUp := time.Now().Add(handlerPatience)

	var raftErr, gossipErr error
	n.handles.Close()
	steps.Run(handOverOvertime, func(ctx context.Context) { raftErr = handOver(ctx) })
	n.stop()
	n.raft.Close()
	steps.Run(gossipOvertime, func(ctx context.Context) {
		if gossipErr = context.Cause(ctx); gossipErr == nil {
			gossipErr = translateClosed(n.gossip.Leave(ctx))
		}
	})

	n.shutDown(ErrClosed)
	lateHandlers := steps.Run(closeOvertime, func(ctx context.Context) {
		ctx, cancel := context.WithDeadline(ctx, giveUp)
		defer cancel()
		n.awaitProgram(ctx)
	})
	return errors.Join(raftErr, cmp.Or(lateShards, lateWork, gossipErr, lateHandlers), n.closeErr)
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

// drainWork gives handlers, queued messages and holders one DrainTimeout. Locks end last, because
// the other work may need them to finish.
func (n *Node) drainWork(ctx context.Context, steps *drain.Overtime) {
	defer n.queues.FinishStop()
	if n.running.Err() != nil {
		return
	}

	ctx, cancel := n.whileRunning(ctx, n.DrainTimeout())
	defer cancel()

	handled := make(chan struct{})
	go func() {
		defer close(handled)
		n.messages.Drain(ctx)
	}()

	functions := n.queues.StopFunctions(handled).Except(ctx)
	defer time.AfterFunc(slowStop, func() { n.logWork(slog.LevelInfo, "waiting for work to finish", functions) }).Stop()
	steps.Run(finishOvertime, func(ctx context.Context) {
		ctx, cancel := n.whileRunning(ctx, n.DrainTimeout()-n.sessionGrace())
		defer cancel()

		functions.Wait(ctx)
		select {
		case <-handled:
		case <-ctx.Done():
		}
	})

	holders := n.queues.StopAll()
	grace, endGrace := context.WithTimeout(ctx, n.sessionGrace())
	defer endGrace()
	holders.Wait(grace) // also for the one of ctx, which may have called Leave in another goroutine
	functions.Wait(ctx)

	<-handled
	n.messages.Drain(ctx) // for the last messages of the holders
	if others := holders.Except(ctx); ctx.Err() != nil || len(others.Working()) > 0 {
		n.logWork(slog.LevelWarn, "leaving before all work has stopped", others)
	}
}

// whileRunning returns a child of ctx that ends after d, or when the node begins to close.
func (n *Node) whileRunning(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, d)
	forget := context.AfterFunc(n.running, cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

// sessionGrace returns the time that a holder has to stop (S11).
func (n *Node) sessionGrace() time.Duration { return min(maxSessionGrace, n.cfg.SessionTTL/8) }

// logWork logs the holders and handlers that still work, if there are any.
func (n *Node) logWork(level slog.Level, message string, holders queue.Holders) {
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
		n.log.Log(context.Background(), level, message, attrs...)
	}
}

// ending is the state of a node's end.
type ending struct {
	closeOnce sync.Once
	closeErr  error

	// program ends when the program's code has returned, or Leave has given up on it.
	program     context.Context
	stopWaiting context.CancelFunc
	closeLog    sync.Once
}

// end is Close with a cause.
func (n *Node) end(cause error) error {
	n.shutDown(cause)
	n.awaitProgram(context.Background())
	return n.closeErr
}

// shutDown stops everything in the reverse order of its start. It does not wait for the program.
func (n *Node) shutDown(cause error) {
	n.closeOnce.Do(func() {
		n.stop()

		var errs []error
		if n.messages != nil {
			errs = append(errs, n.messages.Shutdown(n.running)) // which has ended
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
