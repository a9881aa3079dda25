package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
)

// ReplayError is the error of View while a restarted node replays its own log.
type ReplayError struct {
	// Done is closed when the replay has ended or failed. The replay does not depend on other
	// nodes.
	Done <-chan struct{}
}

// Error implements error.
func (*ReplayError) Error() string { return "kith: no state yet" }

// Read is like r.View, but takes a context. After a restart, it blocks until the node has applied
// its own log, or ctx ends. On a node without a log, it fails at once.
func Read(ctx context.Context, r Replica, fn func(*state.Machine)) error {
	err := r.View(fn)
	replay, ok := errors.AsType[*ReplayError](err)
	if !ok {
		return err
	}

	select {
	case <-replay.Done:
		return r.View(fn)
	case <-ctx.Done():
		return &outcome.Error{Op: "read state", Err: fmt.Errorf("%w: %w", replay, context.Cause(ctx))}
	}
}

// Await waits until a View is recent enough. For a linearizable read, it calls r.Barrier. For a
// stale read, it blocks as [CatchUp.Await] and [Read] do. In that case a node without state is not
// an error: View reports the missing state, and [Follow] waits for it.
func Await(ctx context.Context, r Replica, stale bool) error {
	if !stale {
		return r.Barrier(ctx)
	}

	CatchUpOf(r).Await(ctx)
	_ = Read(ctx, r, func(*state.Machine) {})
	return context.Cause(ctx)
}
