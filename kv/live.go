package kv

import (
	"context"
	"errors"
	"sync/atomic"
)

// FollowOptions are the options of [View.Follow]. All are optional. The functions are called one at
// a time, and later changes wait for them. They must not call [Live.Close].
type FollowOptions[T any] struct {
	// Default is the value while the key does not exist. It is not validated then.
	//
	// With the codec [JSON], it also has each field of a struct that the stored value omits. A stored
	// map or slice replaces its default whole, and so does a type that encodes and decodes itself. An
	// omitted field with omitempty or omitzero stays zero, unless it is a pointer, because that is how
	// its zero is stored. If its default is not zero, the node's status has a notice.
	Default T
	// StartWithDefault makes Follow succeed although the first value is rejected. Default is then
	// the value until the key is corrected. Set it if running with the defaults is better than not
	// running at all. Without it, one bad write keeps every new replica from starting.
	StartWithDefault bool
	// Validate checks a decoded value. A rejected value is treated like a value that cannot be
	// decoded.
	Validate func(T) error
	// OnChange is called with the first value before Follow returns, and then with each new value.
	// By then, [Live.Get] already returns that value.
	OnChange func(T)
	// OnError is called with a *DecodeError for each value that is rejected, unless Follow returns
	// that error.
	OnError func(error)
}

// Live holds the value of a key, and keeps it up to date. [View.Follow] returns a Live. It is safe
// for concurrent use.
type Live[T any] struct {
	follower[T]
	name    string // with the prefix
	options FollowOptions[T]

	state atomic.Pointer[liveState[T]] // nil only within Follow
}

// liveState is never modified.
type liveState[T any] struct {
	value    T
	revision Revision // the revision of value
	seen     Revision // the key's latest revision, whose value may have been rejected
	notices  []string // about value
	err      error
}

// Follow reads the key and keeps its value current in the background, until [Live.Close] is called
// or the node ends. It is meant for configuration: a value that cannot be decoded, or that Validate
// rejects, does not replace the last good value. While the key has such a value, the node's status
// shows a problem with the text of the error, which the node also logs. A field that T does not know
// is only a notice, because a roll-out may write it before all replicas read it.
//
// Follow blocks and fails as Get does; ctx bounds only the first read. A missing key is not an
// error. If the first value is rejected, the error contains a *DecodeError, unless StartWithDefault
// is set.
func (v *View[T]) Follow(ctx context.Context, key string, options FollowOptions[T]) (*Live[T], error) {
	l := &Live[T]{view: v, onError: options.OnError, name: v.prefix + key, options: options}
	first, err := v.store.Get(ctx, l.name)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}

	forget := v.store.defaults.Add(l.name, options.Default)
	if err := l.start(first); err != nil {
		forget()
		return nil, err
	}

	l.run(ctx, l.problems, l.notices, func(ctx context.Context) {
		defer forget()
		l.follow(ctx)
	})
	return l, nil
}

// start makes the first value current. If that value is rejected, start returns the reason or, with
// StartWithDefault, uses the default.
func (l *Live[T]) start(first Entry) error {
	err := l.apply(first)
	if err == nil || !l.options.StartWithDefault {
		return err
	}

	l.publish(&liveState[T]{value: l.options.Default, seen: first.Revision, err: err})
	l.report(err)
	return nil
}

// problems describes the key's value for the node's status, if it is rejected.
func (l *Live[T]) problems() []string {
	s := l.state.Load()
	return l.problem(s.err, s.revision, "its default")
}

func (l *Live[T]) notices() []string { return l.state.Load().notices }

// Get returns the last good value. It does not block. On a node that is cut off, the value can be
// old. All callers share it, so do not modify the maps, slices and pointers in it.
func (l *Live[T]) Get() T { return l.state.Load().value }

// Revision returns the revision of the value that Get returns, 0 for the default.
func (l *Live[T]) Revision() Revision { return l.state.Load().revision }

// Err says why Get does not return the key's value. While that value is rejected, the error contains
// a *DecodeError. If the node has ended, Err returns the cause. Otherwise it returns nil.
func (l *Live[T]) Err() error { return l.state.Load().err }

// Close stops following the key, and waits for a running call of the options' functions. Get keeps
// returning the last value. Close may be called several times.
func (l *Live[T]) Close() { l.close() }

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
		if err := l.apply(current); err != nil {
			l.report(err)
		}
	}
}

// apply makes the value of an entry current, or returns why it is rejected. The zero entry stands
// for a key that does not exist.
func (l *Live[T]) apply(e Entry) error {
	if e.Revision == 0 {
		l.publish(&liveState[T]{value: l.options.Default})
		return nil
	}

	value, notices, err := l.decode(e, &l.options.Default, l.options.Validate)
	if err == nil {
		l.publish(&liveState[T]{value: value, revision: e.Revision, seen: e.Revision, notices: notices})
	} else if last := l.state.Load(); last != nil {
		kept := *last
		kept.seen, kept.err = e.Revision, err
		l.state.Store(&kept)
	}
	return err
}

// publish makes a state with a new value current.
func (l *Live[T]) publish(s *liveState[T]) {
	l.state.Store(s)
	if l.options.OnChange != nil {
		l.options.OnChange(s.value)
	}
}
