package kv

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// FollowOptions are the options of [View.Follow]. All are optional. The functions are called one at
// a time, and later changes wait for them. They must not call [Live.Close].
type FollowOptions[T any] struct {
	// Default is the value while the key does not exist. It is not validated.
	Default T
	// Validate checks a decoded value. One that it rejects counts as a value that cannot be
	// decoded.
	Validate func(T) error
	// OnChange is called with the first value before Follow returns, and then with each new one.
	// [Live.Get] already returns it.
	OnChange func(T)
	// OnError is called with a *DecodeError for each later value that is rejected.
	OnError func(error)
}

// Live is the value of a key that keeps itself current. [View.Follow] returns one. It is safe for
// concurrent use.
type Live[T any] struct {
	view    *View[T]
	name    string // with the prefix
	options FollowOptions[T]

	state   atomic.Pointer[liveState[T]] // nil only within Follow
	stop    context.CancelFunc
	running sync.WaitGroup
}

// liveState is never modified.
type liveState[T any] struct {
	value    T
	revision Revision // of value
	seen     Revision // of the key, whose value may have been rejected
	err      error
}

// Follow reads the key and keeps its value current in the background, until [Live.Close] is called
// or the node ends. It is meant for configuration: a value that cannot be decoded, or that
// Validate rejects, is reported and does not replace the last good one.
//
// Follow blocks and fails as Get does; ctx bounds only that. A missing key is not an error. If the
// first value is rejected, the error contains a *DecodeError.
func (v *View[T]) Follow(ctx context.Context, key string, options FollowOptions[T]) (*Live[T], error) {
	l := &Live[T]{view: v, name: v.prefix + key, options: options}
	first, err := v.store.Get(ctx, l.name)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if err := l.apply(first); err != nil {
		return nil, err
	}

	following, stop := context.WithCancel(context.WithoutCancel(ctx))
	l.stop = stop
	l.running.Go(func() { l.follow(following) })
	return l, nil
}

// Get returns the last good value. It does not block. On a node that is cut off, the value can be
// old. All callers share it, so do not modify the maps, slices and pointers in it.
func (l *Live[T]) Get() T { return l.state.Load().value }

// Revision returns the revision of the value that Get returns, 0 for the default.
func (l *Live[T]) Revision() Revision { return l.state.Load().revision }

// Err returns why Get does not return the key's value: an error that contains a *DecodeError while
// that value is rejected, or the cause if the node has ended. Otherwise it returns nil.
func (l *Live[T]) Err() error { return l.state.Load().err }

// Close stops following the key, and waits for a running call of the options' functions. Get keeps
// returning the last value. Close may be called several times.
func (l *Live[T]) Close() {
	l.stop()
	l.running.Wait()
}

// follow applies the changes of the key until ctx or the node ends.
func (l *Live[T]) follow(ctx context.Context) {
	var current Entry // zero while the key does not exist

	// The local copy is at least as new as the first value, and needs no majority.
	for c, err := range l.view.store.Stale().WatchKey(ctx, l.name, 0) {
		if err != nil {
			ended := *l.state.Load()
			ended.err = err
			l.state.Store(&ended)
			return
		}

		switch c.Kind {
		case Written:
			current = c.Entry
		case Deleted, Expired, Resync:
			current = Entry{}
		}

		if !c.Last || current.Revision == l.state.Load().seen {
			continue
		}
		if err := l.apply(current); err != nil && l.options.OnError != nil {
			l.options.OnError(err)
		}
	}
}

// apply makes the value of an entry current, or returns why it is rejected. The zero entry stands
// for a key that does not exist.
func (l *Live[T]) apply(e Entry) error {
	value, err := l.decode(e)
	if err != nil {
		if last := l.state.Load(); last != nil {
			l.state.Store(&liveState[T]{value: last.value, revision: last.revision, seen: e.Revision, err: err})
		}
		return err
	}

	l.state.Store(&liveState[T]{value: value, revision: e.Revision, seen: e.Revision})
	if l.options.OnChange != nil {
		l.options.OnChange(value)
	}
	return nil
}

// decode returns the valid value of an entry.
func (l *Live[T]) decode(e Entry) (T, error) {
	if e.Revision == 0 {
		return l.options.Default, nil
	}

	value, err := l.view.decode("follow", &e)
	if err != nil || l.options.Validate == nil {
		return value, err
	}
	if err := l.options.Validate(value); err != nil {
		return value, notDone("follow", l.name, &DecodeError{Key: e.Key, Revision: e.Revision, Err: err})
	}
	return value, nil
}
