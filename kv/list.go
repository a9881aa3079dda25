package kv

import (
	"cmp"
	"context"
	"iter"
	"math"
)

const (
	// MaxPage is the maximum number of entries in a page.
	MaxPage = 1000

	maxPageBytes = 4 << 20 // limits the values of a page; the entry that exceeds it ends the page
)

// Page is a part of the keys with a prefix, as they were at one moment.
type Page struct {
	Entries []Entry // sorted by key
	// Next is the parameter of [After] for the next page, "" if this is the last one.
	Next string
	// Revision is the cluster's revision at that moment.
	Revision Revision
}

// ListOption is an option of List and All. Nil means no option.
type ListOption func(*listing)

type listing struct {
	after     string
	delimiter string
	limit     int
	keysOnly  bool
}

// newListing applies the options of a listing of prefix, and checks them.
func newListing(prefix string, options []ListOption) (listing, error) {
	l := listing{limit: math.MaxInt}
	for _, o := range options {
		if o != nil {
			o(&l)
		}
	}
	return l, cmp.Or(checkText("list", prefix, prefix), checkText("list", prefix, l.delimiter))
}

// Limit limits the number of entries. A limit below 1 counts as 1.
func Limit(n int) ListOption { return func(l *listing) { l.limit = max(n, 1) } }

// After skips the keys up to and including the given key, which need not exist.
func After(key string) ListOption { return func(l *listing) { l.after = key } }

// KeysOnly omits the values.
func KeysOnly() ListOption { return func(l *listing) { l.keysOnly = true } }

// Delimiter lists one level of a hierarchy. Keys that contain the delimiter after the prefix are
// replaced by one entry for each directory: its Key ends with the first such delimiter, and
// [Entry.Directory] is true. Directories are sorted among the keys, and [Limit] and [After] treat
// them as keys. The time of a listing depends on its result, not on the keys in the directories.
// With an empty delimiter, all keys are listed.
func Delimiter(delimiter string) ListOption { return func(l *listing) { l.delimiter = delimiter } }

// List returns the first keys that begin with prefix, which may be empty: as many as [Limit] says, but at
// most MaxPage, and at most about 4 MiB of values. It blocks as Get does, and returns every write that was
// acknowledged before the call. Keys may change between one page and the next; use [Store.All] or
// [Store.Snapshot] to read many keys as they were at one moment.
func (s *Store) List(ctx context.Context, prefix string, options ...ListOption) (Page, error) {
	snapshot, err := s.snapshot(ctx, "list", prefix)
	if err != nil {
		return Page{}, err
	}
	return snapshot.List(prefix, options...)
}

// All returns all keys that begin with prefix, in order, as they were at one moment after the call.
// It blocks as Get does before it yields the first key. An error is the last element. During the
// loop the node keeps these entries in memory, including entries that have been replaced since.
func (s *Store) All(ctx context.Context, prefix string, options ...ListOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		snapshot, err := s.snapshot(ctx, "list", prefix)
		if err != nil {
			yield(Entry{}, err)
			return
		}
		snapshot.All(prefix, options...)(yield)
	}
}
