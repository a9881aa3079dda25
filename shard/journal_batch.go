package shard

import (
	"context"
	"sync"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

const (
	// Up to maxSharedRecords records of up to maxSharedRecord bytes share a transaction.
	maxSharedRecords, maxSharedRecord = 64, 4 << 10
	// maxYields is how many times in a row a batch yields the processor without gaining a record,
	// before the batch is sent.
	maxYields = 8
)

// batcher lets the journals of one set on a node share transactions. Without it, their writes would
// arrive too far apart to fill a log entry. The zero value is ready. It is safe for concurrent use.
type batcher struct {
	mu   sync.Mutex // guards last, and the first two fields of each batch
	last *batch
}

// batch is a group of records that share one transaction. The writer of the first record sends it.
type batch struct {
	txns   []journal.Txn
	closed bool

	done   chan struct{} // closed when the fields below are set
	size   int
	result kv.TxnResult
	err    error
}

// commit is store.commit for a transaction that writes one record. The result has no Results. If the
// shared transaction has no effect, t is sent alone, so that one journal's failure does not fail the
// others.
func (b *batcher) commit(ctx context.Context, store journalStore, t journal.Txn, limit int) (kv.TxnResult, error) {
	own, before, first := b.join(t, limit)
	if first {
		b.await(ctx, store.late, own, before, limit)
		txns := b.close(own)
		own.result, own.err = store.commit(ctx, txns...)
		own.size = len(txns)
		close(own.done)
	} else {
		select {
		case <-own.done:
		case <-ctx.Done():
			return kv.TxnResult{}, &outcome.Error{Outcome: outcome.Unknown, Err: context.Cause(ctx)}
		}
	}

	if own.size > 1 && !own.result.Succeeded && outcome.Of(own.err) != outcome.Unknown {
		return store.commit(ctx, t)
	}
	return kv.TxnResult{Succeeded: own.result.Succeeded, Revision: own.result.Revision}, own.err
}

// join adds a transaction to the last batch. If that batch is closed or full, join starts a new
// batch, and first is true. The result before is the batch to wait for, or nil.
func (b *batcher) join(t journal.Txn, limit int) (own, before *batch, first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if first = b.last == nil || b.last.closed || len(b.last.txns) >= limit; first {
		if b.last != nil && b.last.closed { // do not wait for a batch that is only full
			before = b.last
		}
		b.last = &batch{done: make(chan struct{})}
	}
	b.last.txns = append(b.last.txns, t)
	return b.last, before, first
}

// await waits until the previous batch is done. It then yields the processor, so that the writers of
// that batch can add their next records to own. It stops when own has the expected size or no longer
// grows.
func (b *batcher) await(ctx context.Context, meter *late.Meter, own, before *batch, limit int) {
	if before == nil {
		return
	}
	select {
	case <-before.done:
	case <-ctx.Done():
		return
	}

	size := b.sizeOf(own)
	for expected, yields := min(size+before.size-1, limit), 0; size < expected && yields < maxYields; yields++ {
		meter.Yield()
		if now := b.sizeOf(own); now > size {
			size, yields = now, 0
		}
	}
}

func (b *batcher) sizeOf(own *batch) int {
	b.mu.Lock()
	defer b.mu.Unlock()

	return len(own.txns)
}

func (b *batcher) close(own *batch) (txns []journal.Txn) {
	b.mu.Lock()
	defer b.mu.Unlock()

	txns, own.txns, own.closed = own.txns, nil, true
	return txns
}
