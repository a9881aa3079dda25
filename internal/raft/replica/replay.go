package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
)

// ReplayError is why View fails while a node that has restarted applies its own log.
type ReplayError struct {
	// Done is closed when the replay has ended or failed. That needs no other node.
	Done <-chan struct{}
}

// Error implements error.
func (*ReplayError) Error() string { return "kith: no state yet" }

// Read is r.View for calls with a context. After a restart, it blocks until the node has applied its
// own log, or ctx ends. On a node without a log, it fails at once.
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

// Await prepares a View. It is r.Barrier or, for a stale read, blocks as [CatchUp.Await] and [Read] do.
// A node without state is then no error: View reports that, and [Follow] waits.
func Await(ctx context.Context, r Replica, stale bool) error {
	if !stale {
		return r.Barrier(ctx)
	}

	CatchUpOf(r).Await(ctx)
	_ = Read(ctx, r, func(*state.Machine) {})
	return context.Cause(ctx)
}
