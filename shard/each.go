package shard

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/api/restart"
	"github.com/kith-go/kith/internal/base/leasectx"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// eachCount is the number of shards of Each. It never changes, because all workers must agree on it.
const eachCount = 256

// Causes with which the context of a call of [Each] ends, in addition to the causes of a shard's
// context.
var (
	// ErrKeyChanged means that the key has a new value.
	ErrKeyChanged = errors.New("shard: the key has changed")
	// ErrKeyDeleted means that the key was deleted, or has expired.
	ErrKeyDeleted = errors.New("shard: the key was deleted")
)

// Node is the subset of a node's methods that [Each] uses. *kith.Node implements it.
type Node interface {
	Shards(name string, count int, options ...Option) *Set
	AddProblems(check func() []string) (remove func())
}

// Each runs fn for every key of a view, on one of the nodes that call Each with this name. Each
// call of fn has its own goroutine, and gets the key without the view's prefix. In a program of
// package replica, use replica.Each.
//
// A call starts when the key appears. Its context ends when the value changes, when the key is
// deleted, and when the key moves to another node. fn must then return. Writing the same bytes again
// is no change, and of several quick changes fn may see only the last. Calls for one key exclude each
// other as the holders of a lock do: the next call starts when fn has returned, or when the
// session of its node has ended. In a move, all keys of a shard wait for the slowest call. To
// fence a write, use [FromContext].
//
// If fn returns nil, it is not called again until the key changes or moves. If fn returns an error
// or panics, or the value cannot be decoded, only that key starts again. The pause before that
// doubles from about a second to 30 s at most. Failures are logged, up to 20 different failures a
// minute. After three failures in a row, the node's status shows a problem. The problem ends with
// the key's next change or move, when fn returns nil, or a minute after the last pause.
//
// If all keys of a node fail, some of them are tried on other nodes. If they run well there, the
// node hands over all its keys. It tries one of them again now and then, and is not ready while that
// key fails. A key that fails everywhere, or a fault that all nodes share, makes no node unready.
// A call that lasts three minutes counts as running well, so give your connections a timeout.
//
// If a key keeps changing within a second of the start of its call, as when fn writes its own key,
// the next calls wait up to two seconds, and the node's status has a warning. Calls also start a few
// at a time; [MaxLoads] sets that pace.
//
// The keys are divided among the 256 shards of the set with this name, by [Of]. So other work needs
// another name: Each fails with [ErrInvalid] if the running workers have another prefix. Every node
// keeps the names of all keys in memory. Each blocks and fails as [Set.Run] does, and options apply
// to the set.
func Each[T any](ctx context.Context, node Node, name string, keys *kv.View[T], fn func(ctx context.Context, key string, value T) error, options ...Option) error {
	const op = "run keys"
	if node == nil || keys == nil || fn == nil {
		return notDone(op, name, fmt.Errorf("%w: the node, the view or the function is nil", ErrInvalid))
	}

	set := node.Shards(name, eachCount, options...)
	set.keys = strconv.Quote(keys.Prefix())
	set.keyHealth = &keyHealth{keys: make(map[record.KeyID]rules.Key)}
	e := &each[T]{set: set, keys: keys, local: keys.Store().Stale(), fn: fn, starts: newStartGate(set.maxLoads)}
	e.failures = restart.NewTracker(set.manager.log, func(key string) string { return fmt.Sprintf("the key %q of %q", key, name) })
	defer node.AddProblems(e.failures.Problems)()

	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watched := make(chan error, 1)
	go func() {
		defer stop()
		watched <- e.index.follow(ctx, e.local, keys.Prefix())
	}()

	err := set.Run(ctx, e.runShard)
	stop()
	if invalid := <-watched; invalid != nil {
		return notDone(op, name, invalid)
	}
	return err
}

// FromContext returns the shard for which a function of [Each] or [Set.Run] got ctx, and nil for
// any other context. Pass it to kv.IfHeld, or pass its Token to another store.
func FromContext(ctx context.Context) *Shard {
	d, _ := ctx.Value(duty.ShardKey{}).(shardDuty)
	return d.shard
}

// each is a call of Each.
type each[T any] struct {
	set      *Set
	keys     *kv.View[T]
	local    *kv.Store // reads this node's copy
	fn       func(context.Context, string, T) error
	index    keyIndex
	failures *restart.Tracker
	starts   startGate
}

// keyCall is one call of the function for a key, and the pause after its failure.
type keyCall struct {
	entry   kv.Entry
	id      record.KeyID
	pace    restartPace
	cancel  context.CancelCauseFunc
	stopped func()        // ends the warning that the call does not stop; nil until the call is told to stop
	done    chan struct{} // closed when the function and the pause have ended

	// These fields are set before done is closed.
	began  time.Time // zero if the function was not called
	failed bool
}

// runShard runs the keys of a shard until it drains.
func (e *each[T]) runShard(ctx context.Context, s *Shard) error {
	ctx, cancel := leasectx.WithCancel(ctx)
	calls := make(map[string]*keyCall)
	var running sync.WaitGroup
	defer func() {
		cancel()
		running.Wait()
		for key, c := range calls {
			e.forget(key, c)
		}
	}()

	bucket := &e.index[s.Index()]
	changed := bucket.open()
	defer bucket.close()

	for draining := s.Draining(); ; {
		select {
		case <-draining:
			return nil
		case <-changed:
		}

		for key := range bucket.takeChanged(calls) {
			// The watch may lag. This node's copy has the shard's lock, so it also has every value that
			// an earlier owner has seen.
			entry, err := e.local.Get(ctx, e.keys.Prefix()+key)
			if err != nil && !errors.Is(err, kv.ErrNotFound) {
				return err
			}
			last := calls[key]
			if !e.settle(calls, key, entry) {
				continue
			}

			c := &keyCall{entry: entry, id: keyID(key, entry.Value), done: make(chan struct{})}
			if last != nil && last.stopped != nil {
				c.pace = last.pace.next(last.began, time.Now())
			}
			calls[key] = c
			var callCtx context.Context
			callCtx, c.cancel = leasectx.WithCancelCause(ctx)
			running.Go(func() {
				defer bucket.mark(key)
				e.call(callCtx, s.Index(), key, c)
			})
		}
	}
}

// settle compares the call for a key with now, the key's current entry, and stops the call if the
// value differs. It reports whether to start a new call. The zero entry means that the key does not
// exist.
func (e *each[T]) settle(calls map[string]*keyCall, key string, now kv.Entry) (start bool) {
	c := calls[key]
	if c == nil {
		return now.Revision != 0
	}

	if c.stopped == nil {
		if now.Created == c.entry.Created && bytes.Equal(now.Value, c.entry.Value) {
			return wakeup.IsClosed(c.done) && c.failed
		}

		cause := ErrKeyChanged
		if now.Revision == 0 {
			cause = ErrKeyDeleted
		}
		c.cancel(cause)
		c.stopped = e.set.queues.Stragglers().Add(fmt.Sprintf("a key of %q", e.set.name), fmt.Errorf("%w: %q", cause, key))
	}
	if !wakeup.IsClosed(c.done) {
		return false // the call marks the key again when it ends
	}

	e.forget(key, c)
	delete(calls, key)
	return now.Revision != 0
}

// forget ends the reports about a call that is done.
func (e *each[T]) forget(key string, c *keyCall) {
	e.failures.Forget(key)
	e.set.keyHealth.forget(c.id)
	if c.stopped != nil {
		c.stopped()
	}
}

// call waits for its turn, decodes the value and runs the function, and pauses after a failure. The
// codec is the program's code too, so its panic is a failure of this key.
func (e *each[T]) call(ctx context.Context, index int, key string, c *keyCall) {
	defer close(c.done)
	defer c.cancel(nil)

	if c.pace.quick >= restlessAfter {
		e.set.manager.restless.note(e.set, key)
	}
	if pause := time.Until(c.pace.due); pause > 0 && !wakeup.Sleep(ctx, pause) || !e.starts.pass(ctx) {
		return
	}

	c.began = time.Now()
	e.set.keyHealth.begin(c.id, index)
	err := e.failures.Call(key, func() error {
		value, err := e.keys.Value(key, kv.OpResult{Found: true, Value: c.entry.Value, Revision: c.entry.Revision})
		if err != nil || ctx.Err() != nil {
			return err
		}

		ctx, cancel := leasectx.WithCancel(ctx) // ends before the pause
		defer cancel()
		return e.fn(ctx, key, value)
	})

	switch {
	case ctx.Err() != nil:
		e.failures.Forget(key)
	case err == nil:
		e.failures.Forget(key)
		e.set.keyHealth.finish(c.id)
	default:
		c.failed = true
		e.set.keyHealth.fail(c.id, fmt.Sprintf("key %.100q: %.300s", key, err))
		wakeup.Sleep(ctx, e.failures.Failed(key, err))
	}
}
