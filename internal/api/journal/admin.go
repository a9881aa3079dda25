package journal

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Admin gives access to the journals of a set, for a program that does not own the shards.
type Admin struct {
	Set   string
	Count int
	Store Store
	Log   *slog.Logger

	// Lock blocks until it holds a lock. Afterwards Store sees all earlier changes.
	Lock func(ctx context.Context, name string) (release func(), err error)
	// StopWorkers takes the first position among the set's workers, so that no worker starts. It
	// fails with ErrWorkers if the set has workers. The fence is valid only in the first position.
	// The caller holds the lock.
	StopWorkers func(ctx context.Context) (fence kv.Holder, release func(), err error)
}

// ErrWorkers is returned if an operation would change all journals of a set that has workers.
var ErrWorkers = fmt.Errorf("%w: the set has workers: stop them first", outcome.ErrInvalid)

var errFence = fmt.Errorf("%w: a worker may have started; try again", kv.ErrNotHeld)

// StoredCount returns the count of shards that a set's journals are for, 0 if it has none. Each new
// journal is checked against this count, and workers with different counts never run together, so
// the first key gives the count of all journals. See reshardKey for the time in which the count
// changes.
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

// stop keeps the workers out, and undoes an interrupted Reshard. The caller holds the lock.
func (a Admin) stop(ctx context.Context) (s stopped, err error) {
	s.Admin = a
	if s.fence, s.release, err = a.StopWorkers(ctx); err != nil {
		return s, err
	}

	// The lock may have passed to another call meanwhile. So check the fence with a transaction
	// before reading the journals.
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

// commitAll commits transactions in order, under a fence. Only the last transaction may change what
// an owner would load, so the failure of an earlier transaction has the outcome NotDone.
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
