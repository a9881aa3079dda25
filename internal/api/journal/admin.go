package journal

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/kv"
)

// Admin is the journals of a set, as a program sees them that does not own their shards.
type Admin struct {
	Set   string
	Count int
	Store Store

	// Lock blocks until it holds a lock. Afterwards Store sees all earlier changes.
	Lock func(ctx context.Context, name string) (release func(), err error)
	// StopWorkers takes the first position among the set's workers, so that none starts. It fails
	// with ErrWorkers if there are any. The fence holds only in the first position. It is called
	// while the lock is held.
	StopWorkers func(ctx context.Context) (fence kv.Holder, release func(), err error)
}

// ErrWorkers refuses a change of all journals of a set that runs.
var ErrWorkers = fmt.Errorf("%w: the set has workers: stop them first", outcome.ErrInvalid)

// StoredCount returns the count of shards that a set's journals are for, 0 if it has none. Each new
// journal is checked against it, and workers with different counts never run together, so the first
// key stands for all. See reshardKey for the time in which the count changes.
func StoredCount(ctx context.Context, store Store, set string) (int, error) {
	first, err := store.List(ctx, SetPrefix(set), 1)
	if err != nil || len(first) == 0 {
		return 0, err
	}
	return countOf(set, first[0].Key)
}

// commitAll commits transactions in order, under a fence. Only the last one may change what an
// owner would load, so the failure of another one has the outcome NotDone.
func commitAll(ctx context.Context, store Store, fence kv.Holder, txns ...[]Op) error {
	for i, ops := range txns {
		result, err := store.Commit(ctx, Txn{Fence: fence, Ops: ops})
		switch {
		case err == nil && !result.Succeeded:
			return refused(fmt.Errorf("%w: a worker may have started; try again", kv.ErrNotHeld))
		case err != nil && i < len(txns)-1:
			return refused(err)
		case err != nil:
			return err
		}
	}
	return nil
}
