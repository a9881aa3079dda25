package detach

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

// RegisterTimeout is how long a call waits for its registration, before it runs unregistered. If
// its caller disconnects in that time, the call ends although its key may exist.
const RegisterTimeout = 2 * time.Second

const (
	// finishTimeout limits the attempts to end a registration, and retryDelay separates them.
	finishTimeout, retryDelay = 10 * time.Second, 100 * time.Millisecond
	// keepResult is how long a result waits for the next leader of its job.
	keepResult = 24 * time.Hour
	// maxResult and maxError limit the length of a reply and of an error in a State, in bytes.
	maxResult, maxError = 200, 500
)

// Runner runs the scheduled calls that other nodes make on this one.
type Runner struct {
	// Node is the name of this node.
	Node string
	// Running ends when the node begins to close.
	Running context.Context
	// Replica provides the session that owns the registrations.
	Replica replica.Replica
	// Keys stores them.
	Keys *kv.Store
}

// Wrap is a [transport.Middleware]. It must be the outermost one.
func (r *Runner) Wrap(next transport.Handler) transport.Handler {
	return func(ctx context.Context, m transport.Message) (transport.Message, error) {
		text, scheduled := m.Header[Header]
		if !scheduled {
			return next(ctx, m)
		}

		m.Header = maps.Clone(m.Header) // a handler may pass its headers on
		delete(m.Header, Header)

		var call Call
		if m.Peer == r.Node || json.Unmarshal([]byte(text), &call) != nil {
			return next(ctx, m)
		}
		return r.run(ctx, call, func(ctx context.Context) (transport.Message, error) { return next(ctx, m) })
	}
}

// run registers a call and runs its function. caller is the context of the request.
func (r *Runner) run(caller context.Context, call Call, fn func(context.Context) (transport.Message, error)) (transport.Message, error) {
	begun := State{Node: r.Node, Started: time.Now().UTC()}
	session, err := r.register(caller, call, begun)
	if err != nil && outcome.Of(err) != outcome.Unknown {
		return fn(caller)
	}

	end := begun
	end.Error = "the handler has panicked" // overwritten if the handler returns
	defer func() {
		end.Ended = time.Now().UTC()
		r.finish(call, begun, end, caller.Err() != nil)
	}()

	// Detach the call only if its caller is still there. A caller that has gone during the
	// registration may have missed the registration, and may repeat the call.
	ctx := caller
	if err == nil && caller.Err() == nil {
		var cancel context.CancelFunc
		ctx, cancel = r.outlive(caller, session)
		defer cancel()
	}

	reply, err := fn(ctx)
	end.Result, end.Error = beginning(string(reply.Body[:min(len(reply.Body), maxResult)]), maxResult), ""
	if err != nil {
		end.Result, end.Error = "", beginning(err.Error(), maxError)
		end.Interrupted = errors.Is(ctx.Err(), context.Canceled) ||
			ctx.Err() == nil && (errors.Is(err, outcome.ErrUnknown) || errors.Is(err, transport.ErrNoHandler))
	}
	return reply, err
}

// register writes the key of a call, and returns a context that ends before the key can disappear.
func (r *Runner) register(ctx context.Context, call Call, begun State) (context.Context, error) {
	ctx, cancel := context.WithTimeout(ctx, RegisterTimeout)
	defer cancel()

	session, err := r.Replica.Session(ctx)
	if err != nil {
		return nil, err
	}
	_, err = r.Keys.Set(ctx, call.key(), begun.encode(), kv.Ephemeral(), kv.IfHeld(call))
	return session.Context, err
}

// outlive returns a context with the values and the deadline of caller. It is canceled only when
// the caller has gone, and this node has lost its session or closes.
func (r *Runner) outlive(caller, session context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(caller))
	cancelDeadline := func() {}
	if deadline, ok := caller.Deadline(); ok {
		ctx, cancelDeadline = context.WithDeadline(ctx, deadline)
	}

	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-caller.Done():
		case <-ctx.Done():
			return
		}

		select {
		case <-session.Done():
			cancel()
		case <-r.Running.Done():
			cancel()
		case <-ctx.Done():
		}
	})

	return ctx, func() {
		cancelDeadline()
		cancel()
		watching.Wait()
	}
}

// finish deletes the registration of a call or, if the caller has gone, replaces it by the result.
// It leaves the key alone if a repetition of the call has written it.
func (r *Runner) finish(call Call, begun, end State, callerGone bool) {
	ctx, cancel := late.From(r.Running).WithTimeout(r.Running, finishTimeout, late.Commit)
	defer cancel()

	own := kv.IfValue(begun.encode())
	for {
		var err error
		if callerGone {
			_, err = r.Keys.Set(ctx, call.key(), end.encode(), own, kv.TTL(keepResult))
		}
		if !callerGone || errors.Is(err, kv.ErrQuota) || errors.Is(err, kv.ErrTooLarge) || errors.Is(err, kv.ErrInvalid) {
			_, err = r.Keys.Delete(ctx, call.key(), own)
		}

		if !errors.Is(err, outcome.ErrOverloaded) || !wakeup.Sleep(ctx, retryDelay) {
			return // after other errors the key is gone, or ends with the session
		}
	}
}

func beginning(text string, size int) string {
	return strings.ToValidUTF8(text[:min(len(text), size)], "")
}
