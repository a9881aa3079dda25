package kv

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/raft/replica"
)

// FollowOptions are the options of [View.Follow]. All are optional. The functions are called one at
// a time, and later changes wait for them. They must not call [Live.Close].
type FollowOptions[T any] struct {
	// Default is the value while the key does not exist. It is not validated.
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
	revision Revision // the revision of value
	seen     Revision // the key's latest revision, whose value may have been rejected
	err      error
}

// Follow reads the key and keeps its value current in the background, until [Live.Close] is called
// or the node ends. It is meant for configuration: a value that cannot be decoded, or that Validate
// rejects, does not replace the last good value. While the key has such a value, the node's status
// shows a problem with the text of the error.
//
// Follow blocks and fails as Get does; ctx bounds only the first read. A missing key is not an
// error. If the first value is rejected, the error contains a *DecodeError, unless StartWithDefault
// is set.
func (v *View[T]) Follow(ctx context.Context, key string, options FollowOptions[T]) (*Live[T], error) {
	l := &Live[T]{view: v, name: v.prefix + key, options: options}
	first, err := v.store.Get(ctx, l.name)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	if err := l.start(first); err != nil {
		return nil, err
	}

	following, stop := context.WithCancel(context.WithoutCancel(ctx))
	l.stop = stop
	remove := replica.AddProblems(v.store.replica, l.problems)
	l.running.Go(func() {
		defer remove()
		l.follow(following)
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
	if l.options.OnError != nil {
		l.options.OnError(err)
	}
	return nil
}

// problems describes the key's value for the node's status, if it is rejected.
func (l *Live[T]) problems() []string {
	s := l.state.Load()
	bad, ok := errors.AsType[*DecodeError](s.err)
	if !ok {
		return nil
	}

	instead := "its default"
	if s.revision != 0 {
		instead = fmt.Sprint("the value of revision ", s.revision)
	}
	reason := strings.Join(strings.Fields(bad.Err.Error()), " ") // on one line
	return []string{fmt.Sprintf("the program rejects the value of the key %q at revision %d, and uses %s: %.300s; correct or delete the key",
		l.name, bad.Revision, instead, reason)}
}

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

	l.publish(&liveState[T]{value: value, revision: e.Revision, seen: e.Revision})
	return nil
}

// publish makes a state with a new value current.
func (l *Live[T]) publish(s *liveState[T]) {
	l.state.Store(s)
	if l.options.OnChange != nil {
		l.options.OnChange(s.value)
	}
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
