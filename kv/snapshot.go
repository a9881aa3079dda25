package kv

import (
	"context"
	"iter"
	"strings"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/replica"
	"github.com/kith-go/kith/internal/raft/state"
)

// Snapshot is a view of all keys as they were at one revision. Get it from [Store.Snapshot]. Its
// methods read memory and do not block, even after the node has ended. It is safe for concurrent
// use.
//
// A snapshot shares memory with the node, and needs no Close. While it is reachable, it keeps every
// key and value of its revision in memory, including those that were replaced or deleted since,
// whatever their prefix. That is at most one more copy of the keys, which the quota does not count.
type Snapshot struct {
	store *Store
	keys  state.FrozenKeys
	time  uint64 // agreed time
}

// Snapshot returns the keys as they are now, for several reads at one revision. It copies nothing,
// so its cost does not depend on the number of keys. It blocks and fails as Get does, and the
// snapshot contains every write that was acknowledged before the call, unless the store is stale.
func (s *Store) Snapshot(ctx context.Context) (*Snapshot, error) {
	return s.snapshot(ctx, "snapshot", "")
}

// snapshot is Snapshot for a call whose errors contain op and name.
func (s *Store) snapshot(ctx context.Context, op, name string) (*Snapshot, error) {
	if err := s.barrier(ctx, op, name); err != nil {
		return nil, err
	}

	snapshot := &Snapshot{store: s}
	err := replica.Read(ctx, s.replica, func(m *state.Machine) { snapshot.keys, snapshot.time = m.Keys(), m.EstimatedTime() })
	if err != nil {
		return nil, outcome.With(op, name, err, outcome.NotDone)
	}
	return snapshot, nil
}

// Revision returns the cluster's revision at the moment of the snapshot.
func (s *Snapshot) Revision() Revision { return Revision(s.keys.Revision) }

// Get returns the key's entry, or ErrNotFound. Its TTL is what remained at the moment of the
// snapshot. A key that is not UTF-8 fails with ErrInvalid.
func (s *Snapshot) Get(key string) (Entry, error) {
	const op = "get"
	if err := checkText(op, key, key); err != nil {
		return Entry{}, err
	}

	item, found := s.keys.Get(key)
	if !found {
		return Entry{}, notDone(op, key, ErrNotFound)
	}
	return s.store.newEntry(&item, s.time), nil
}

// List returns a page as [Store.List] does. All pages of a snapshot have the same revision. The only
// error is ErrInvalid, for a prefix or a delimiter that is not UTF-8.
func (s *Snapshot) List(prefix string, options ...ListOption) (Page, error) {
	l, err := newListing(prefix, options)
	if err != nil {
		return Page{}, err
	}

	page, size := Page{Revision: s.Revision()}, 0
	for e := range s.entries(prefix, l) {
		if len(page.Entries) == min(l.limit, MaxPage) || size > maxPageBytes {
			page.Next = page.Entries[len(page.Entries)-1].Key
			break
		}
		page.Entries = append(page.Entries, e)
		size += len(e.Value)
	}
	return page, nil
}

// All returns all keys that begin with prefix, in order. It fails as [Snapshot.List] does; the error
// is then the only element.
func (s *Snapshot) All(prefix string, options ...ListOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		l, err := newListing(prefix, options)
		if err != nil {
			yield(Entry{}, err)
			return
		}

		n := 0
		for e := range s.entries(prefix, l) {
			if n++; !yield(e, nil) || n == l.limit {
				return
			}
		}
	}
}

// copiedKeys is how many keys at the start of a listing are copied. The other keys share their
// memory with the state, so each keeps a whole page of names alive. That would be wasteful for a
// short listing, whereas a long listing returns most of those names anyway.
const copiedKeys = 16

// entries returns the entries of a listing, without regard to its limit.
func (s *Snapshot) entries(prefix string, l listing) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		n := 0
		for item := range s.keys.Range(prefix, l.delimiter, l.after) {
			if n++; n <= copiedKeys {
				item.Key = strings.Clone(item.Key)
			}
			if l.keysOnly {
				item.Value = nil
			}

			e := s.store.newEntry(&item, s.time)
			e.Directory = item.Revision == 0
			if !yield(e) {
				return
			}
		}
	}
}
