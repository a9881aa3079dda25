package kv

import (
	"context"
	"iter"
	"math"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state"
)

const (
	// MaxPage is the maximum number of entries in a page.
	MaxPage = 1000

	maxPageBytes = 4 << 20 // of values; the entry that exceeds it is the last one
)

// Page is a part of the keys with a prefix, as they were at one moment.
type Page struct {
	Entries []Entry // sorted by key
	// Next is the parameter of [After] for the next page, "" if this is the last one.
	Next string
	// Revision is the cluster's revision at that moment.
	Revision Revision
}

// ListOption is an option of List and All.
type ListOption func(*listing)

type listing struct {
	after    string
	limit    int
	keysOnly bool
}

// Limit limits the number of entries, to at least 1.
func Limit(n int) ListOption { return func(l *listing) { l.limit = max(n, 1) } }

// After skips the keys up to and including this one, which need not exist.
func After(key string) ListOption { return func(l *listing) { l.after = key } }

// KeysOnly omits the values.
func KeysOnly() ListOption { return func(l *listing) { l.keysOnly = true } }

// List returns the first keys that begin with prefix, which may be empty: as many as [Limit] says, but at
// most MaxPage, and at most about 4 MiB of values. It blocks as Get does, and returns every write that was
// acknowledged before the call. Keys may change between one page and the next; use [Store.All] to read many
// keys as they were at one moment.
func (s *Store) List(ctx context.Context, prefix string, options ...ListOption) (Page, error) {
	var page Page
	size, limit := 0, MaxPage
	err := s.read(ctx, prefix, options, func(l *listing, revision Revision, entries iter.Seq[Entry]) {
		page.Revision, limit = revision, min(l.limit, limit)
		for e := range entries {
			if len(page.Entries) == limit || size > maxPageBytes {
				page.Next = page.Entries[len(page.Entries)-1].Key
				return
			}
			page.Entries = append(page.Entries, e)
			size += len(e.Value)
		}
	})
	return page, err
}

// All returns all keys that begin with prefix, in order, as they were at one moment after the call. It
// blocks as Get does before the first one. An error is the last element. During the loop the node keeps these
// entries in memory, also those that have been replaced since.
func (s *Store) All(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		err := s.read(ctx, prefix, options, func(l *listing, _ Revision, entries iter.Seq[Entry]) {
			n := 0
			for e := range entries {
				if n++; n > l.limit || !yield(e, nil) {
					return
				}
			}
		})
		if err != nil {
			yield(Entry{}, err)
		}
	}
}

// read calls fn with the keys that begin with prefix, and the cluster's revision at that moment.
func (s *Store) read(ctx context.Context, prefix string, options []ListOption, fn func(*listing, Revision, iter.Seq[Entry])) error {
	const op = "list"
	l := &listing{limit: math.MaxInt}
	for _, o := range options {
		o(l)
	}
	if err := s.barrier(ctx, op, prefix); err != nil {
		return err
	}
	var revision, now uint64
	var items iter.Seq[state.Item]
	err := s.replica.View(func(m *state.Machine) {
		revision, now, items = m.Revision(), m.Time(), m.Range(prefix, l.after)
	})
	if err != nil {
		return outcome.With(op, prefix, err, outcome.NotDone)
	}
	fn(l, Revision(revision), func(yield func(Entry) bool) {
		for item := range items {
			if l.keysOnly {
				item.Value = nil
			}
			if !yield(s.newEntry(&item, now)) {
				return
			}
		}
	})
	return nil
}
