package journal

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Admin is the journals of a set, as a program sees them that does not own their shards.
type Admin struct {
	Set   string
	Count int
	Store Store
	Log   *slog.Logger

	// Lock blocks until it holds a lock. Afterwards Store sees all earlier changes.
	Lock func(ctx context.Context, name string) (release func(), err error)
	// StopWorkers takes the first position among the set's workers, so that none starts. It fails
	// with ErrWorkers if there are any. The fence holds only in the first position. It is called
	// while the lock is held.
	StopWorkers func(ctx context.Context) (fence kv.Holder, release func(), err error)
}

// ErrWorkers refuses a change of all journals of a set that runs.
var ErrWorkers = fmt.Errorf("%w: the set has workers: stop them first", outcome.ErrInvalid)

var errFence = fmt.Errorf("%w: a worker may have started; try again", kv.ErrNotHeld)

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

// lock excludes other changes of all journals of the set.
func (a Admin) lock(ctx context.Context) (unlock func(), _ error) {
	return a.Lock(ctx, "kith/reshard/"+a.Set)
}

// stopped is a set in which no worker can start until release is called.
type stopped struct {
	Admin
	fence   kv.Holder
	release func()
	stored  int // see StoredCount
	limits  Limits
}

// stop keeps the workers out, and undoes an interrupted Reshard. The lock is held.
func (a Admin) stop(ctx context.Context) (s stopped, err error) {
	s.Admin = a
	if s.fence, s.release, err = a.StopWorkers(ctx); err != nil {
		return s, err
	}

	// The lock may have passed to another call meanwhile. So prove that the fence holds before looking.
	var undo []Op
	if err = s.commit(ctx, []Op{{Kind: OpGet, Key: SetPrefix(a.Set)}}); err == nil {
		s.stored, undo, err = a.inspect(ctx)
	}
	if undo != nil {
		err = s.commit(ctx, undo)
	}
	if err == nil {
		s.limits, err = a.Store.Limits(ctx)
	}

	if err != nil {
		s.release()
	}
	return s, err
}

func (s stopped) commit(ctx context.Context, txns ...[]Op) error {
	return commitAll(ctx, s.Store, s.fence, txns...)
}

// commitAll commits transactions in order, under a fence. Only the last one may change what an
// owner would load, so the failure of another one has the outcome NotDone.
func commitAll(ctx context.Context, store Store, fence kv.Holder, txns ...[]Op) error {
	for i, ops := range txns {
		result, err := store.Commit(ctx, Txn{Fence: fence, Ops: ops})
		switch {
		case err == nil && !result.Succeeded:
			return refused(errFence)
		case err != nil && i < len(txns)-1:
			return refused(err)
		case err != nil:
			return err
		}
	}
	return nil
}
