package kv

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
)

// maxReported limits the keys that one LiveMap names in the problems, and in the notices, of a status.
const maxReported = 3

// FollowAllOptions are the options of [View.FollowAll]. All are optional. The functions are called one
// at a time, and later changes wait for them. They must not call [LiveMap.Close].
type FollowAllOptions[T any] struct {
	// StartIncomplete makes FollowAll succeed although values are rejected. The copy then lacks their
	// keys until they are corrected. Without it, one bad write keeps every new replica from starting.
	StartIncomplete bool
	// Validate checks a decoded value. A rejected value is treated like a value that cannot be
	// decoded.
	Validate func(T) error
	// OnChange is called for each key of the first copy before FollowAll returns, and then for each key
	// that has a new value or, with exists false, is gone. By then, the copy has the whole transaction.
	OnChange func(key string, value T, exists bool)
	// OnError is called with a *DecodeError for each value that is rejected, unless FollowAll returns
	// that error.
	OnError func(error)
}

// LiveMap holds all keys of a view, and keeps them up to date. [View.FollowAll] returns a LiveMap. It
// is safe for concurrent use.
//
// Its methods only read memory. On a node that is cut off, the values can be old. All callers share
// them, so do not modify their maps, slices and pointers.
type LiveMap[T any] struct {
	follower[T]
	options FollowAllOptions[T]

	// Only one goroutine at a time writes these fields, so it reads them without the mutex.
	mu       sync.RWMutex
	values   map[string]liveValue[T]
	rejected map[string]rejection // the keys whose latest value is not in values
	notices  map[string][]string
	revision Revision
	ended    error
}

type liveValue[T any] struct {
	value    T
	revision Revision
}

type rejection struct {
	revision Revision
	err      error
}

// liveChange is the new state of a key of a LiveMap. Its revision is 0 if the key is gone.
type liveChange[T any] struct {
	key string
	liveValue[T]
	notices []string
	err     error
}

// FollowAll is [View.Follow] for all keys of the view. It reads them, and keeps the copy current in the
// background, until [LiveMap.Close] is called or the node ends. The copy never has a part of a
// transaction, except that a key whose new value is rejected keeps its last good value.
//
// FollowAll blocks and fails as Get does; ctx bounds only the first read. If one of the first values is
// rejected, the error contains a *DecodeError, unless StartIncomplete is set.
func (v *View[T]) FollowAll(ctx context.Context, options FollowAllOptions[T]) (*LiveMap[T], error) {
	snapshot, err := v.store.snapshot(ctx, "follow", v.prefix)
	if err != nil {
		return nil, err
	}

	m := &LiveMap[T]{
		view:     v,
		onError:  options.OnError,
		options:  options,
		values:   make(map[string]liveValue[T]),
		rejected: make(map[string]rejection),
		notices:  make(map[string][]string),
	}
	var changes []liveChange[T]
	for e, err := range snapshot.All(v.prefix) {
		if err != nil {
			return nil, err
		}
		c := m.changeOf(e)
		if c.err != nil && !options.StartIncomplete {
			return nil, c.err
		}
		changes = append(changes, c)
	}

	m.apply(changes, snapshot.Revision())
	m.run(ctx, m.problems, m.someNotices, m.follow)
	return m, nil
}

// Get returns the last good value of a key, and whether the copy has that key.
func (m *LiveMap[T]) Get(key string) (T, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()

	v, ok := m.values[key]
	return v.value, ok
}

// Len returns the number of keys in the copy.
func (m *LiveMap[T]) Len() int {
	m.mu.RLock()
	defer m.mu.RUnlock()

	return len(m.values)
}

// All returns the keys and values in the order of the keys, as they are when the iteration begins.
// Each iteration copies and sorts them.
func (m *LiveMap[T]) All() iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		m.mu.RLock()
		values := maps.Clone(m.values)
		m.mu.RUnlock()

		for _, key := range slices.Sorted(maps.Keys(values)) {
			if !yield(key, values[key].value) {
				return
			}
		}
	}
}

// Revision returns a revision up to which the copy has seen all changes of the view's keys. A write
// returns before the copy has it, even on the same node.
func (m *LiveMap[T]) Revision() Revision {
	m.mu.RLock()
	defer m.mu.RUnlock()

	return m.revision
}

// Err says why the copy differs from the keys. If the node has ended, it returns the cause. While
// values are rejected, the error contains the *DecodeError of the first key. Otherwise it is nil.
func (m *LiveMap[T]) Err() error {
	m.mu.RLock()
	defer m.mu.RUnlock()

	if m.ended != nil || len(m.rejected) == 0 {
		return m.ended
	}
	return m.rejected[slices.Min(slices.Collect(maps.Keys(m.rejected)))].err
}

// Close stops following the keys, and waits for a running call of the options' functions. The copy
// keeps its last values. Close may be called several times.
func (m *LiveMap[T]) Close() { m.close() }

func (m *LiveMap[T]) problems() (all []string) {
	m.mu.RLock()
	var shown []liveChange[T]
	keys := slices.Sorted(maps.Keys(m.rejected))
	for _, key := range keys[:min(len(keys), maxReported)] {
		shown = append(shown, liveChange[T]{liveValue: m.values[key], err: m.rejected[key].err})
	}
	m.mu.RUnlock()

	for _, c := range shown { // the text of an error is the program's code
		all = append(all, m.problem(c.err, c.revision, "no value")...)
	}
	if len(keys) > maxReported {
		all = append(all, fmt.Sprintf("the program rejects the values of %d keys with the prefix %q in all", len(keys), m.view.prefix))
	}
	return all
}

func (m *LiveMap[T]) someNotices() (all []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()

	keys := slices.Sorted(maps.Keys(m.notices))
	for _, key := range keys[:min(len(keys), maxReported)] {
		all = append(all, m.notices[key]...)
	}
	return all
}

// follow applies the changes of the keys until ctx or the node ends.
func (m *LiveMap[T]) follow(ctx context.Context) {
	latest := make(map[string]Entry) // since the last complete revision; a key that is gone has revision 0
	gone := func(key string) { latest[m.view.prefix+key] = Entry{Key: m.view.prefix + key} }

	// The local copy is at least as new as the first values, and needs no majority.
	for c, err := range m.view.store.Stale().Watch(ctx, m.view.prefix, m.revision) {
		if err != nil {
			m.mu.Lock()
			m.ended = err
			m.mu.Unlock()
			return
		}

		switch c.Kind {
		case Written:
			latest[c.Key] = c.Entry
		case Deleted, Expired:
			latest[c.Key] = Entry{Key: c.Key}
		case Resync: // the keys that still exist follow
			for key := range m.values {
				gone(key)
			}
			for key := range m.rejected {
				gone(key)
			}
		}

		if c.Last {
			m.apply(m.changesOf(latest), c.Revision)
			latest = make(map[string]Entry)
		}
	}
}

// changesOf decodes the entries that the copy has not seen.
func (m *LiveMap[T]) changesOf(entries map[string]Entry) (changes []liveChange[T]) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		key := strings.TrimPrefix(name, m.view.prefix)
		if e := entries[name]; e.Revision != max(m.values[key].revision, m.rejected[key].revision) {
			changes = append(changes, m.changeOf(e))
		}
	}
	return changes
}

func (m *LiveMap[T]) changeOf(e Entry) liveChange[T] {
	c := liveChange[T]{key: strings.TrimPrefix(e.Key, m.view.prefix), revision: e.Revision}
	if e.Revision != 0 {
		c.value, c.notices, c.err = m.decode(e, nil, m.options.Validate)
	}
	return c
}

// apply changes the copy in one step, and then calls the options' functions.
func (m *LiveMap[T]) apply(changes []liveChange[T], revision Revision) {
	var announced []liveChange[T]

	m.mu.Lock()
	for _, c := range changes {
		if _, had := m.values[c.key]; had || c.revision != 0 {
			announced = append(announced, c)
		}
		if c.err != nil {
			m.rejected[c.key] = rejection{c.revision, c.err}
			continue
		}

		delete(m.rejected, c.key)
		if m.values[c.key] = c.liveValue; c.revision == 0 {
			delete(m.values, c.key)
		}
		if m.notices[c.key] = c.notices; c.notices == nil {
			delete(m.notices, c.key)
		}
	}
	m.revision = revision
	m.mu.Unlock()

	for _, c := range announced {
		if c.err != nil {
			m.report(c.err)
		} else if m.options.OnChange != nil {
			m.options.OnChange(c.key, c.value, c.revision != 0)
		}
	}
}
