package journal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/kv"
)

const minRetryPause, maxRetryPause = 10 * time.Millisecond, time.Second

// errChanged ends a shard whose journal was changed or deleted from outside.
var errChanged = errors.New("another writer has changed or deleted the journal's keys")

// CountError means that the journals of the set were written with another number of shards.
type CountError struct{ Stored int }

// Error implements error.
func (e *CountError) Error() string { return fmt.Sprintf("the journals are for %d", e.Stored) }

// log writes the keys of a journal, and keeps a copy of their values. It is not safe for concurrent
// use. Its methods block until the outcome is known. An error has the outcome NotDone, unless the
// shard's context has ended.
type log struct {
	host Host
	keys keys
	contents
	recordBytes int // of all records
	recordLimit int // for the events of a batch

	committed kv.Revision // of the last transaction, 0 if its reply was lost
}

// readLog reads a journal, and writes nothing.
func readLog(ctx context.Context, host Host) (*log, error) {
	l := &log{host: host, keys: keysOf(host.Set, host.Count, host.Index), recordLimit: maxValue}
	err := checkCount(ctx, host.Store, host.Set, host.Count)
	if err == nil {
		l.contents, err = l.keys.read(ctx, host.Store)
	}
	if err != nil {
		return nil, err
	}

	for _, record := range l.records {
		l.recordBytes += len(record)
	}
	return l, nil
}

// checkCount fails if the set has journals for another count.
func checkCount(ctx context.Context, store Store, set string, count int) error {
	stored, err := StoredCount(ctx, store, set)
	if stored != 0 && stored != count {
		return &CountError{Stored: stored}
	}
	return err
}

func (l *log) isSnapshotDue() bool {
	return isSnapshotDue(len(l.snapshot), len(l.records), l.recordBytes, cmp.Or(l.host.MinRecords, minRecords))
}

// append adds a record with a patch. Before the first such record, it writes a head that announces
// patches.
func (l *log) append(record []byte) error {
	if next := l.head; !next.patches {
		next.patches = true
		if err := l.commit(l.keys.setHead(next)); err != nil {
			return refused(err)
		}
		l.head = next
	}

	set := Op{Kind: OpSet, Key: l.keys.record(l.head.generation, len(l.records)), Value: record}
	if err := l.commit(set); err != nil {
		return err
	}

	l.records, l.recordBytes = append(l.records, record), l.recordBytes+len(record)
	return l.verify()
}

// replace replaces the snapshot and all records by a new snapshot. Each transaction also contains
// the extra operations.
func (l *log) replace(snapshot []byte, extra ...Op) error {
	if err := l.writeGeneration(snapshot, nil, extra...); err != nil {
		return err
	}

	l.recordBytes = 0
	return l.verify()
}

// verify runs after each write, before the write is acknowledged. It checks that the next owner
// would load the same journal as this owner has. It undoes changes by other programs, or gives the
// shard up if it cannot.
func (l *log) verify() error {
	if l.isIntact() {
		return nil
	}

	if l.writeGeneration(l.snapshot, l.records) == nil && l.isIntact() {
		l.report("restored a journal from its owner's copy", errChanged)
		return nil
	}
	if l.host.Context.Err() == nil {
		l.giveUp(errChanged)
	}
	return outcome.AtLeast(lost(l.host.Context), outcome.Unknown)
}

// isIntact reports whether the keys are known to have the log's contents after a transaction.
func (l *log) isIntact() bool {
	if l.committed != 0 && l.host.Untouched(l.watched(Txn{}), l.committed, 1+l.chunks+len(l.records)) {
		l.checked = l.committed
		return true
	}

	var entries []kv.Entry
	ended := l.insist(func() (err error) {
		entries, err = l.host.Store.List(l.host.Context, string(l.keys), 0)
		return err
	})
	stored, err := l.keys.parse(entries)
	if ended != nil || err != nil || stored.head != l.head || !slices.EqualFunc(stored.records, l.records, bytes.Equal) {
		return false
	}

	l.checked, l.chunks, l.garbage = stored.checked, stored.chunks, stored.garbage
	return true
}

// watched returns t with the fields set that Host.Untouched needs.
func (l *log) watched(t Txn) Txn {
	t.Prefix, t.Since = string(l.keys), l.checked
	return t
}

// writeGeneration replaces all keys with the keys of the next generation. Each of its transactions
// also has the extra operations.
func (l *log) writeGeneration(snapshot []byte, records [][]byte, extra ...Op) error {
	if err := l.create(); err != nil {
		return err
	}
	limits, err := l.host.Store.Limits(l.host.Context)
	if err != nil {
		return refused(err)
	}
	l.recordLimit = limits.chunk()
	limits.TxnOps -= len(extra)

	txns := l.keys.planGeneration(l.head.generation, snapshot, records, limits)
	for _, ops := range txns[:len(txns)-1] {
		l.garbage = true
		if err := l.commit(slices.Concat(extra, ops, []Op{l.keys.setHead(l.head)})...); err != nil {
			return refused(err) // chunks have no effect without their head
		}
	}

	next := l.head.with(l.head.generation+1, snapshot)
	if err := l.commit(slices.Concat(extra, txns[len(txns)-1], []Op{l.keys.setHead(next)})...); err != nil {
		return err
	}

	l.head, l.snapshot, l.records, l.garbage = next, snapshot, records, false
	l.chunks = (len(snapshot) + limits.chunk() - 1) / limits.chunk()
	return nil
}

// clean deletes the chunks of an unfinished snapshot, if there are any. If that fails, the next call
// or the next snapshot does it.
func (l *log) clean() {
	if l.garbage {
		remove := Op{Kind: OpDeletePrefix, Key: l.keys.generation(l.head.generation + 1)}
		l.garbage = l.commit(remove, l.keys.setHead(l.head)) != nil
	}
}

// create writes the head of a new journal. It uses a separate transaction, because settle needs a
// head.
func (l *log) create() error {
	if l.revision != 0 {
		return nil
	}
	return refused(l.commit(l.keys.setHead(l.head)))
}

// commit applies a transaction once. Its last operation is on a record or the head. A transaction
// rewrites the head if it must not be repeated after a later transaction. A delayed duplicate then
// fails its condition on the head's revision.
func (l *log) commit(ops ...Op) error {
	ctx := l.host.Context
	backoff := retry.Backoff{Min: minRetryPause, Max: maxRetryPause}

	for l.committed = 0; ctx.Err() == nil; {
		result, err := l.host.Store.Commit(ctx, l.watched(l.txn(ops...)))
		switch {
		case err == nil && result.Succeeded:
			l.committed = result.Revision
			if ops[len(ops)-1].Key == l.keys.head() {
				l.revision = result.Revision
			}
			return nil
		case err != nil && outcome.Of(err) == outcome.NotDone:
			return err
		}

		done, ended := l.settle(ops[len(ops)-1])
		switch {
		case ended != nil && err != nil:
			return outcome.AtLeast(ended, outcome.Unknown)
		case ended != nil || done:
			return ended
		}
		backoff.Sleep(ctx)
	}
	return lost(ctx)
}

func (l *log) txn(ops ...Op) Txn {
	t := Txn{Fence: l.host.Fence, Key: l.keys.head(), Revision: l.revision, Ops: ops}
	if mutation.Bug(mutation.JournalUnfenced) {
		t.Fence = nil
	}
	return t
}

// settle resolves a transaction whose outcome is unknown or whose conditions failed. last is the
// transaction's last operation. After settle, the transaction can no longer take effect. done
// reports whether it did take effect; if not, it is safe to retry. settle fails only if the shard's
// context has ended. It ends that context itself if the journal cannot continue.
func (l *log) settle(last Op) (done bool, err error) {
	// Rewrite the head. Whether or not the conditions of this write hold, the head is then at
	// another revision.
	if l.revision != 0 {
		if _, err := l.decide(l.txn(l.keys.setHead(l.head))); err != nil {
			return false, err
		}
	}

	read := Txn{Fence: l.host.Fence, Ops: []Op{{Kind: OpGet, Key: l.keys.head()}, {Kind: OpGet, Key: last.Key}}}
	result, err := l.decide(read)
	if err != nil {
		return false, err
	}
	if !result.Succeeded {
		l.host.GiveUp(errors.New("the shard has another owner"))
		return false, lost(l.host.Context)
	}

	stored, written := result.Results[0], result.Results[1]
	unchanged := bytes.Equal(stored.Value, l.head.encode()) || !stored.Found && l.revision == 0
	done = written.Found && bytes.Equal(written.Value, last.Value)
	if last.Key == l.keys.head() && unchanged { // which proves nothing
		done = false
	}

	if !unchanged && !(done && last.Key == l.keys.head()) {
		l.giveUp(errChanged)
		return false, lost(l.host.Context)
	}
	l.revision = stored.Revision
	return done, nil
}

// decide sends a transaction until it gets a result, or the shard's context ends.
func (l *log) decide(t Txn) (result kv.TxnResult, _ error) {
	err := l.insist(func() (err error) {
		result, err = l.host.Store.Commit(l.host.Context, t)
		return err
	})
	return result, err
}

// insist calls attempt until it succeeds, or the shard's context ends.
func (l *log) insist(attempt func() error) error {
	backoff := retry.Backoff{Min: minRetryPause, Max: maxRetryPause}
	for attempt() != nil {
		if !backoff.Sleep(l.host.Context) {
			return lost(l.host.Context)
		}
	}
	return nil
}

// giveUp passes the shard on, so that its next owner loads the journal as it is stored.
func (l *log) giveUp(cause error) {
	l.report("giving up a shard, because its journal cannot continue", cause)
	l.host.GiveUp(cause)
}

// report logs an error.
func (l *log) report(message string, err error) {
	l.host.Log.Error(message, "shards", l.host.Set, "shard", l.host.Index, "error", err)
}

// lost returns the error of a call that had no effect, because the shard's context has ended.
func lost(shard context.Context) error {
	return &outcome.Error{Outcome: outcome.NotDone, Err: fmt.Errorf("%w: %w", kv.ErrNotHeld, context.Cause(shard))}
}

// refused returns err with the outcome NotDone, and nil for nil.
func refused(err error) error {
	if e, ok := errors.AsType[*outcome.Error](err); ok {
		return &outcome.Error{Outcome: outcome.NotDone, Err: e.Err, Hint: e.Hint}
	}
	return outcome.With("", "", err, outcome.NotDone)
}
