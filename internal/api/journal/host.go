package journal

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/transport"
)

// Host is an owned shard, as its journal sees it.
type Host struct {
	Set          string
	Count, Index int
	Fence        kv.Holder
	Store        Store
	Log          *slog.Logger
	Late         *late.Meter // may be nil

	// Untouched is called after Store.Commit has committed t at the revision at. It reports whether
	// t is known to be the only change to the keys under t.Prefix since t.Since. n is the number of
	// keys that the caller expects there. Untouched does not block.
	Untouched func(t Txn, at kv.Revision, n int) bool

	// Context is the shard's context. GiveUp ends it, so that the shard moves to another owner.
	Context context.Context
	GiveUp  context.CancelCauseFunc

	Guard    *Guard
	Hangs    *Hangs
	Reporter *Reporter

	// Serve ends the loading of the shard, and sets its handlers for calls with a request ID and
	// for calls without an ID.
	Serve func(requests Handler, others transport.Handler) error

	// MinRecords, if not 0, replaces the constant minRecords. Tests lower it.
	MinRecords int
}

// Store is the cluster's keys, on a node or over HTTP. Its errors are *outcome.Error.
type Store interface {
	// List returns the keys with a prefix in order, up to limit if that is not 0. It sees all
	// changes up to the change that gave the shard to this owner. The values are read-only.
	List(ctx context.Context, prefix string, limit int) ([]kv.Entry, error)
	// Commit is kv.Store.Commit.
	Commit(ctx context.Context, t Txn) (kv.TxnResult, error)
	// Limits returns the current limits of the cluster.
	Limits(ctx context.Context) (Limits, error)
}

// Limits are the limits value_bytes and txn_ops.
type Limits struct{ ValueBytes, TxnOps int }

// Txn is a transaction with up to two conditions.
type Txn struct {
	Fence kv.Holder // must be held, unless it is nil

	Key      string // must be at Revision, unless it is empty
	Revision kv.Revision

	// Prefix, if not empty, tells the Store that Host.Untouched will be called for this
	// transaction. It is not a condition.
	Prefix string
	Since  kv.Revision

	Ops []Op
}

// Op is an operation of a transaction.
type Op struct {
	Kind  OpKind
	Key   string
	Value []byte        // of OpSet
	TTL   time.Duration // of OpSet; 0 for none
}

// OpKind is the kind of an operation.
type OpKind int

// The operations of package kv with the same names.
const (
	OpSet OpKind = iota
	OpDeletePrefix
	OpGet
)

var errOpen = fmt.Errorf("%w: the journal is already open: open it once in the shard's function, and share it", outcome.ErrInvalid)

// Guard gives a shard at most one journal, and owns its goroutines. The zero value is ready. It is
// safe for concurrent use.
type Guard struct {
	mu      sync.Mutex // guards the next two fields, and calls of running.Go
	claimed bool
	closed  bool
	running sync.WaitGroup

	snapshotErr atomic.Pointer[error]
	handler     atomic.Pointer[Handler]
}

// SetHandler sets the shard's handler of calls with a request ID.
func (g *Guard) SetHandler(h Handler) { g.handler.Store(&h) }

// Handler returns the handler for one call with a request ID. Until SetHandler is called, the
// handler refuses the call with the outcome NotDone.
func (g *Guard) Handler(r Request) transport.Handler {
	return func(ctx context.Context, call transport.Message) (transport.Message, error) {
		if h := g.handler.Load(); h != nil {
			return (*h)(ctx, r, call)
		}
		return transport.Message{}, EncodeError(refused(errNoMachine))
	}
}

// SnapshotErr returns the error of the latest snapshot, or nil if that snapshot succeeded or there
// was none.
func (g *Guard) SnapshotErr() error {
	if err := g.snapshotErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Close waits for the journal's goroutines, and admits no more. The shard's context must have ended.
func (g *Guard) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()

	g.running.Wait()
}

// claim fails if the shard has a journal.
func (g *Guard) claim() error {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.claimed {
		return errOpen
	}
	g.claimed = true
	return nil
}

// unclaim undoes claim.
func (g *Guard) unclaim() {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.claimed = false
}

// start runs fn in a goroutine. It returns false, and does nothing, after Close.
func (g *Guard) start(fn func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	if !g.closed {
		g.running.Go(fn)
	}
	return !g.closed
}
