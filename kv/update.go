package kv

import (
	"context"
	"errors"
	"time"
)

// turnLimit is how long the function of an update can keep the next caller waiting. A function that
// only computes needs much less. One that takes longer may wait for that very caller.
const turnLimit = 10 * time.Millisecond

// errRetry means that an attempt has written nothing, and the update needs another one.
var errRetry = errors.New("kv: the update needs another attempt")

// Update reads the value of a key, calls fn with it, and writes what fn returns, unless another
// write comes first. In that case it repeats all three steps, so fn must have no side effects. fn gets
// nil if the key does not exist. If fn returns an error, Update returns it and writes nothing.
//
// After a conflict, the callers on this node that update the key take turns, in order of arrival. If
// ctx ends while a caller waits, the outcome is "not done". fn may block or call Update: after 10 ms
// the next caller proceeds. Nodes do not take turns with each other, so a loop of updates on the
// leader can starve the other nodes.
//
// Update returns the revision of the write. It blocks and fails as Set does. The key becomes permanent.
func (s *Store) Update(ctx context.Context, key string, fn func(old []byte) ([]byte, error)) (Revision, error) {
	u := update{store: s, key: key, compute: func(old Entry) ([]byte, error) { return fn(old.Value) }}
	return u.run(ctx)
}

// update is a call of [Store.Update] or [View.Update].
type update struct {
	store   *Store
	key     string
	options []SetOption
	// compute returns the new value. old is zero if the key does not exist. It runs the program's code.
	compute func(old Entry) ([]byte, error)
}

// run makes attempts until one has written or failed.
func (u *update) run(ctx context.Context) (Revision, error) {
	revision, err := u.firstAttempt(ctx)
	for err == errRetry {
		revision, err = u.attemptInTurn(ctx)
	}
	return revision, err
}

// firstAttempt needs no turn, so a caller whose function returns an error does not wait for others.
// It does not write ahead of callers that take turns, which a loop could otherwise starve.
func (u *update) firstAttempt(ctx context.Context) (Revision, error) {
	old, err := u.read(ctx, u.store)
	if err != nil {
		return 0, err
	}

	value, err := u.compute(old)
	if err != nil {
		return 0, err
	}

	if u.store.turns.contended(u.key) {
		return 0, errRetry
	}
	return u.write(ctx, value, old.Revision)
}

// attemptInTurn waits for a turn, and makes one attempt.
func (u *update) attemptInTurn(ctx context.Context) (_ Revision, err error) {
	const op = "update"
	turns := u.store.turns
	turn, ok := turns.take(ctx, u.key)
	if !ok {
		if err := u.store.barrier(ctx, op, u.key); err != nil { // it says if there is no majority
			return 0, err
		}
		return 0, notDone(op, u.key, context.Cause(ctx))
	}
	defer func() { turns.end(turn, err != nil && err != errRetry) }()

	// The first attempt has brought this node's copy up to the start of the call, and the copy has
	// each later write of this node. So a turn takes one round trip instead of two.
	old, err := u.read(ctx, u.store.Stale())
	if err != nil {
		old, err = u.read(ctx, u.store) // it waits for a node that has lost its copy
	}
	if err != nil {
		return 0, err
	}

	limit := time.AfterFunc(turnLimit, func() { turns.end(turn, false) })
	value, err := u.compute(old)
	limit.Stop()
	if err != nil {
		return 0, err
	}
	return u.write(ctx, value, old.Revision)
}

// read returns the key's entry, which is zero if the key does not exist.
func (u *update) read(ctx context.Context, from *Store) (Entry, error) {
	entry, err := from.Get(ctx, u.key)
	if errors.Is(err, ErrNotFound) {
		return Entry{}, nil
	}
	return entry, err
}

// write sets the key if it is still at the revision, and returns errRetry if it is not.
func (u *update) write(ctx context.Context, value []byte, old Revision) (Revision, error) {
	unchanged := IfRevision(old).Of(u.key)
	revision, err := u.store.Set(ctx, u.key, value, append([]SetOption{unchanged}, u.options...)...)

	// Another conflict is with a condition of the caller, and would occur again.
	if conflict, ok := errors.AsType[*ConflictError](err); ok && conflict.Wanted == unchanged {
		return 0, errRetry
	}
	return revision, err
}
