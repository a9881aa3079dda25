package kv

import (
	"context"
	"errors"
	"iter"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Kind is the kind of a [Change].
type Kind uint8

const (
	// Written means that the key has a new value. If Change.Existing is set, the value is not new,
	// but part of the current state.
	Written Kind = iota + 1
	// Deleted means that the key was deleted, or ended with its session.
	Deleted
	// Expired means that the key's TTL has passed.
	Expired
	// Resync means that this stream has lost changes, which the cluster no longer remembers. The complete
	// current state follows, up to Synced. Keys that are not in it do not exist any more.
	Resync
	// Synced means that the stream has delivered the complete state as of the change's revision.
	Synced
)

// String returns the kind in lower case, such as "written".
func (k Kind) String() string {
	if names := [...]string{"none", "written", "deleted", "expired", "resync", "synced"}; int(k) < len(names) {
		return names[k]
	}
	return "none"
}

// Change is an element of a watch.
type Change struct {
	// Kind says what has happened.
	Kind Kind
	// Entry is the key's new state if the kind is Written. Deleted and Expired set only its Key and
	// Revision, and Resync and Synced set only its Revision.
	Entry
	// Previous is the key's revision before the change, 0 if it did not exist. For Resync it is the
	// revision up to which the stream is complete.
	Previous Revision
	// Existing is true for the keys of the current state, which precede Synced.
	Existing bool
	// Last is true if no more changes of the same revision follow. To apply only complete
	// transactions, collect changes until Last is true.
	Last bool
}

// maxChanges is the number of changes that a watch takes from the state at once.
const maxChanges = 256

// Watch streams the changes of all keys that begin with prefix, which may be empty.
//
// If after is 0, the stream begins with the current state. It yields each key in order, as a change
// that is Written and Existing, and then Synced. All later changes follow. If after is not 0, the
// stream begins with the first change after that revision. Changes are complete and in order.
//
// The cluster may no longer remember some changes, because after is too old or the reader is too
// slow. The stream then yields Resync, followed by the current state. It does the same if after is
// higher than the cluster's revision, because the cluster has lost its state. It cannot detect such
// a loss if the new cluster has already passed that revision.
//
// The current state has only the latest value of each key, sorted by name. If the order of the
// writes matters, collect the keys until [Synced], and sort them by Revision.
//
// A write returns before a watch has yielded its change, even on the same node. To wait for your own
// write, read until the watch has reached the revision that the write returned. A watch sees only
// the revisions within its prefix, so a wait for another key's revision may never end. As a barrier,
// write a key within the prefix, and wait for that revision.
//
// While the reader is reading the current state, the node keeps that state in memory, including
// values that have been replaced since.
//
// Watch blocks as Get does at first. From then on it reads this node's copy, even while there is no
// majority. If the node loses its state or is removed, the stream waits, and continues when the node
// is a member again. The stream ends when ctx ends; if the node ends, or the watch cannot begin, an
// error is the last element.
func (s *Store) Watch(ctx context.Context, prefix string, after Revision) iter.Seq2[Change, error] {
	return s.watch(ctx, prefix, false, after)
}

// WatchKey is Watch for one key.
func (s *Store) WatchKey(ctx context.Context, key string, after Revision) iter.Seq2[Change, error] {
	return s.watch(ctx, key, true, after)
}

func (s *Store) watch(ctx context.Context, name string, exact bool, after Revision) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		w := &watcher{Store: s, ctx: ctx, name: name, exact: exact, seen: uint64(after), yield: yield}
		if err := w.run(); err != errStopped && ctx.Err() == nil {
			yield(Change{}, outcome.With("watch", name, err, outcome.NotDone))
		}
	}
}

type watcher struct {
	*Store
	ctx   context.Context
	name  string // the prefix or, if exact is set, the key
	exact bool
	seen  uint64 // the reader has all changes up to this revision
	yield func(Change, error) bool

	changed <-chan uint64
}

// errStopped means that the reader has ended the watch.
var errStopped = errors.New("kv: the reader stopped")

// run sends changes until the stream ends, and returns the reason.
func (w *watcher) run() error {
	// Use Subscribe even for a single key. Only Subscribe reports the revision of a change, which
	// lets the watcher of a rarely changed key skip ahead without a Resync.
	changed, cancel := w.replica.Subscribe(w.name)
	defer cancel()
	w.changed = changed
	err := w.barrierSince(w.ctx, "watch", w.name, Revision(w.seen))
	if err == nil && w.seen == 0 {
		err = w.sendState()
	}
	for err == nil {
		select {
		case <-changed: // drop the signal: sendChanges is about to find that change
		default:
		}
		var more bool
		if more, err = w.sendChanges(); err != nil || more {
			continue
		}
		var revision uint64
		if revision, err = replica.Wait(w.ctx, w.replica, changed); revision > 0 {
			w.seen = max(w.seen, revision-1) // no earlier change matches, so the history before it is not needed
		}
	}
	return err
}

// view calls fn with the local state, as soon as the node has one.
func (w *watcher) view(fn func(*state.Machine)) error {
	return replica.Follow(w.ctx, w.replica, w.changed, func() error { return w.replica.View(fn) })
}

// send gives one change to the reader.
func (w *watcher) send(c Change) error {
	if w.ctx.Err() != nil || !w.yield(c, nil) {
		return errStopped
	}
	return nil
}

// sendState sends the current state.
func (w *watcher) sendState() error {
	var keys state.FrozenKeys
	var now uint64
	err := w.view(func(m *state.Machine) { w.seen, keys, now = m.Revision(), m.Keys(), m.EstimatedTime() })
	if err != nil {
		return err
	}
	for item := range keys.Range(w.name, "", "") {
		if w.exact && item.Key != w.name {
			break
		}
		if err := w.send(Change{Kind: Written, Entry: w.newEntry(&item, now), Existing: true}); err != nil {
			return err
		}
	}
	return w.send(Change{Kind: Synced, Revision: Revision(w.seen), Last: true})
}

// sendChanges sends changes after w.seen, and reports whether there may be more.
func (w *watcher) sendChanges() (more bool, err error) {
	var changes []state.Change
	var current, next, now uint64
	var lost error
	err = w.view(func(m *state.Machine) {
		current, now = m.Revision(), m.EstimatedTime()
		changes, next, lost = m.Changes(w.name, w.seen, maxChanges)
	})
	if err != nil {
		return false, err
	}
	if lost != nil {
		resync := Change{Kind: Resync, Revision: Revision(current), Previous: Revision(w.seen)}
		if err := w.send(resync); err != nil {
			return false, err
		}
		return true, w.sendState()
	}
	for i, c := range changes {
		if w.exact && c.Name != w.name {
			continue
		}
		last := w.exact || i+1 == len(changes) || changes[i+1].Revision != c.Revision
		if err := w.send(w.newChange(&c, now, last)); err != nil {
			return false, err
		}
	}
	w.seen = next
	return next < current, nil
}

func (w *watcher) newChange(c *state.Change, now uint64, last bool) Change {
	change := Change{Kind: Deleted, Key: c.Name, Revision: Revision(c.Revision), Previous: Revision(c.Previous), Last: last}
	switch c.Kind {
	case statepb.Change_SET:
		change.Kind, change.Entry = Written, w.newEntry(c.Item, now)
	case statepb.Change_EXPIRE:
		change.Kind = Expired
	}
	return change
}
