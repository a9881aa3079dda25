package kv

import (
	"context"
	"errors"
	"time"
)

// errChanged means that a round has written nothing, because the key has changed since its read.
var errChanged = errors.New("kv: the key has changed")

// Update reads the value of a key, calls fn with it, and writes what fn returns, unless the key has
// changed meanwhile. In that case it repeats all three steps, so fn must have no side effects. fn gets
// nil if the key does not exist. If fn returns an error, Update returns it and writes nothing.
//
// The key keeps its [Lifetime]: it expires when it would have, or with the same session. A key that
// Update creates is permanent. To write with [TTL] or [IfHeld], use [View.Update] of a [Typed] view.
// For a counter, use [Store.Add].
//
// Update returns the revision of the write. It blocks and fails as Set does.
//
// If more than eight callers on this node update the same key, they take turns after a conflict, in
// no fixed order. A caller waits for another caller's turn for at most about twice the time of its
// own last attempt, so fn may safely block or call Update. While these callers keep winning against
// other nodes, they sometimes pause for the time of three updates, so that the other nodes can
// write. Eight or fewer callers never pause. If they loop on the Raft leader, they can starve the
// other nodes.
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

	retries bool // this call has had a conflict
	pace    pace
}

// run repeats rounds until one has written or failed.
func (u *update) run(ctx context.Context) (Revision, error) {
	c := u.store.turns.join(u.key)
	defer c.leave()

	revision, err := u.round(ctx, c)
	for err == errChanged {
		u.retries = true
		revision, err = u.round(ctx, c)
	}
	if err != nil {
		c.failed()
	}
	return revision, err
}

// round reads the key, and then either makes an attempt, or waits for another caller's turn and
// returns errChanged. The first round never waits for a turn, so a caller whose function returns an
// error gets that error at once.
func (u *update) round(ctx context.Context, c contender) (revision Revision, err error) {
	old, err := u.read(ctx)
	for err == nil && c.awaitGap(ctx) {
		old, err = u.read(ctx)
	}
	if err != nil {
		return 0, err
	}

	if turn, own := c.take(old.Revision); own {
		defer func() { c.end(turn, revision != 0 || err == errChanged) }() // also after a panic
	} else if u.retries && c.skip(ctx, turn, u.pace) {
		return 0, errChanged
	}

	if revision, err = u.attempt(ctx, old); err == nil {
		c.won(old.Revision, revision, u.pace)
	}
	return revision, err
}

// read returns the key's entry, which is zero if the key does not exist.
func (u *update) read(ctx context.Context) (Entry, error) {
	began := time.Now()
	entry, err := u.store.Get(ctx, u.key)
	u.pace.read = time.Since(began)

	if errors.Is(err, ErrNotFound) {
		return Entry{}, nil
	}
	return entry, err
}

// attempt computes the new value and writes it. It returns errChanged if old is out of date.
func (u *update) attempt(ctx context.Context, old Entry) (Revision, error) {
	began := time.Now()
	value, err := u.compute(old)
	if err != nil {
		return 0, err
	}

	unchanged := IfRevision(old.Revision).Of(u.key)
	revision, err := u.write(ctx, old, value, unchanged)
	u.pace.attempt = time.Since(began)

	// Any other conflict comes from one of the caller's conditions, so a retry would fail again.
	if conflict, ok := errors.AsType[*ConflictError](err); ok && conflict.Wanted == unchanged {
		return 0, errChanged
	}
	return revision, err
}

// write is Set with the caller's options. Unless the options include a lifetime, the key keeps the
// lifetime of the entry old.
func (u *update) write(ctx context.Context, old Entry, value []byte, unchanged Condition) (Revision, error) {
	op, conditions := newSet(u.key, value, append([]SetOption{unchanged}, u.options...))

	given := op.ephemeral || op.encoded.TtlMs != 0
	op.encoded.KeepLifetime = !given && (old.Ephemeral || old.TTL != 0)

	r, err := u.store.change(ctx, "set", u.key, op, conditions)
	return Revision(r.GetRevision()), err
}
