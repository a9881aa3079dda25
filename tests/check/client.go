package check

import (
	"context"
	"errors"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// Client does operations on the cluster under test. It is used by one goroutine at a time.
type Client interface {
	// Do does op and returns its result. It blocks until that is known, or until ctx ends.
	Do(ctx context.Context, op Op) Result
}

// Do does op on store, for a Client. A Set also requires the extra conditions, as in
// kv.IfHeld. It blocks until the result is known, or until ctx ends.
func Do(ctx context.Context, store *kv.Store, op Op, extra ...kv.Condition) Result {
	r, err := do(ctx, store, op, extra)
	if conflict, ok := errors.AsType[*kv.ConflictError](err); ok {
		return Result{Outcome: outcome.Done, Conflict: true, Found: conflict.Actual > 0, Revision: uint64(conflict.Actual)}
	}
	if err != nil {
		return Failed(err)
	}
	r.Outcome = outcome.Done
	return r
}

// Failed returns the Result of a call that returned err, which is not nil. An error
// that says "done" counts as unknown, because the rest of the answer is missing.
func Failed(err error) Result {
	r := Result{Outcome: outcome.Unknown, Err: err, NotHeld: errors.Is(err, kv.ErrNotHeld)}
	if outcome.Of(err) == outcome.NotDone {
		r.Outcome = outcome.NotDone
	}
	return r
}

func do(ctx context.Context, store *kv.Store, op Op, extra []kv.Condition) (Result, error) {
	conditions := conditionsOf(op)
	switch op.Kind {
	case Get:
		e, err := store.Get(ctx, op.Key)
		if errors.Is(err, kv.ErrNotFound) {
			return Result{}, nil
		}
		return Result{Found: true, Value: string(e.Value), Revision: uint64(e.Revision)}, err
	case List:
		page, err := store.List(ctx, op.Key)
		return Result{Revision: uint64(page.Revision), Entries: entriesOf(page.Entries)}, err
	case All:
		var entries []kv.Entry
		for e, err := range store.All(ctx, op.Key) {
			if err != nil {
				return Result{}, err
			}
			entries = append(entries, e)
		}
		return Result{Entries: entriesOf(entries)}, nil
	case Set:
		var options []kv.SetOption
		for _, c := range append(conditions, extra...) {
			options = append(options, c)
		}
		revision, err := store.Set(ctx, op.Key, []byte(op.Value), options...)
		return Result{Revision: uint64(revision)}, err
	case Delete:
		return deleteKey(ctx, store, op, conditions)
	case DeletePrefix:
		n, revision, err := store.DeletePrefix(ctx, op.Key, conditions...)
		return Result{Count: n, Revision: uint64(revision)}, err
	}
	return commit(ctx, store, op, conditions)
}

// deleteKey uses a transaction, whose result says whether the key existed, and then, if the
// conditions do not hold, Store.Delete, whose error says at which revision the key is.
func deleteKey(ctx context.Context, store *kv.Store, op Op, conditions []kv.Condition) (Result, error) {
	r, err := commit(ctx, store, Op{Kind: Txn, Then: []Op{{Kind: Delete, Key: op.Key}}}, conditions)
	if err != nil || !r.Conflict {
		return Result{Revision: r.Revision, Found: err == nil && r.Ops[0].Found}, err
	}
	revision, err := store.Delete(ctx, op.Key, conditions...)
	return Result{Revision: uint64(revision), Found: op.If[0].Revision > 0}, err
}

func commit(ctx context.Context, store *kv.Store, op Op, conditions []kv.Condition) (Result, error) {
	t, err := store.Commit(ctx, kv.Txn().If(conditions...).Then(operations(op.Then)...).Else(operations(op.Else)...))
	if err != nil {
		return Result{}, err
	}
	r := Result{Revision: uint64(t.Revision), Conflict: !t.Succeeded}
	for _, sub := range t.Results {
		r.Ops = append(r.Ops, Result{
			Outcome: outcome.Done, Found: sub.Found || sub.Deleted > 0, Value: string(sub.Value), Revision: uint64(sub.Revision),
		})
	}
	return r, nil
}

func conditionsOf(op Op) []kv.Condition {
	var conditions []kv.Condition
	for _, c := range op.If {
		conditions = append(conditions, kv.IfRevision(kv.Revision(c.Revision)).Of(c.Key))
	}
	return conditions
}

func operations(ops []Op) []kv.Op {
	var made []kv.Op
	for _, op := range ops {
		switch op.Kind {
		case Get:
			made = append(made, kv.OpGet(op.Key))
		case Set:
			made = append(made, kv.OpSet(op.Key, []byte(op.Value)))
		case Delete:
			made = append(made, kv.OpDelete(op.Key))
		}
	}
	return made
}

func entriesOf(from []kv.Entry) []Entry {
	var entries []Entry
	for _, e := range from {
		entries = append(entries, Entry{Key: e.Key, Value: string(e.Value), Revision: uint64(e.Revision)})
	}
	return entries
}
