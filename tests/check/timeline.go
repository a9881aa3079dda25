package check

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

// timeline has what a history shows about the versions of keys without a search: revisions
// give their order.
type timeline struct {
	history  History
	versions map[string][]*version    // by key; ascending
	changes  map[uint64][]*Operation  // acknowledged, by revision
	writers  map[[2]string]*Operation // by key and value
	deletes  []*Operation             // of unknown outcome
	known    []knownRevision          // ascending in both fields
}

// version is one state of a key: a value, or that it was deleted.
type version struct {
	Entry
	deleted bool
	earlier bool         // it may have been deleted before its revision, which then has no change
	seen    moment       // when a client first received it
	by      fmt.Stringer // the operation or watch that returned it
}

// knownRevision records that at a moment a client knew that the store had reached a revision.
type knownRevision struct {
	revision uint64
	at       moment
	by       fmt.Stringer
}

func newTimeline(h History) *timeline {
	h.Operations = append(slices.Clip(h.Operations), h.gets()...)
	t := &timeline{
		history: h, versions: make(map[string][]*version), changes: make(map[uint64][]*Operation), writers: make(map[[2]string]*Operation),
	}
	var prefixes []*Operation // acknowledged DeletePrefixes
	for i := range h.Operations {
		o := &h.Operations[i]
		t.addOperation(o)
		if o.Op.Kind == DeletePrefix && o.done() && o.Result.Count > 0 {
			prefixes = append(prefixes, o)
		}
	}
	for _, w := range h.Watches {
		t.addWatch(w)
	}
	for _, q := range h.QueueReads {
		t.reached(q.Revision, q.returned, q)
	}
	for _, a := range h.Acquisitions {
		if a.granted != never {
			t.reached(a.Token, a.granted, a)
		}
	}
	for key := range t.versions {
		t.merge(key)
	}
	slices.SortFunc(prefixes, func(a, b *Operation) int { return cmp.Compare(a.Result.Revision, b.Result.Revision) }) // later ones find fewer keys
	for _, o := range prefixes {
		t.addPrefix(o)
	}
	slices.SortFunc(t.known, func(a, b knownRevision) int { return cmp.Compare(a.at.seq, b.at.seq) })
	for i := 1; i < len(t.known); i++ {
		if t.known[i-1].revision > t.known[i].revision {
			t.known[i].revision, t.known[i].by = t.known[i-1].revision, t.known[i-1].by
		}
	}
	return t
}

// gets returns each All as a Get of every key that was written.
func (h History) gets() []Operation {
	keys := make(map[string]bool)
	for _, o := range h.Operations {
		for _, op := range append([]Op{o.Op}, o.Op.Then...) {
			if op.Kind == Set {
				keys[op.Key] = true
			}
		}
		for _, e := range o.Result.Entries {
			keys[e.Key] = true
		}
	}
	sorted := slices.Sorted(maps.Keys(keys))
	var gets []Operation
	for _, o := range h.Operations {
		if o.Op.Kind != All || !o.done() {
			continue
		}
		found := make(map[string]Entry)
		for _, e := range o.Result.Entries {
			found[e.Key] = e
		}
		for _, key := range sorted {
			if strings.HasPrefix(key, o.Op.Key) {
				get, e := o, found[key]
				get.Op = Op{Kind: Get, Key: key}
				get.Result = Result{Outcome: outcome.Done, Found: e.Key != "", Value: e.Value, Revision: e.Revision}
				gets = append(gets, get)
			}
		}
	}
	return gets
}

func (t *timeline) reached(revision uint64, at moment, by fmt.Stringer) {
	t.known = append(t.known, knownRevision{revision, at, by})
}

func (t *timeline) add(e Entry, deleted bool, seen moment, by fmt.Stringer) {
	t.versions[e.Key] = append(t.versions[e.Key], &version{Entry: e, deleted: deleted, seen: seen, by: by})
	t.reached(e.Revision, seen, by)
}

func (t *timeline) addOperation(o *Operation) {
	for _, op := range append([]Op{o.Op}, o.Op.Then...) {
		if op.Kind == Set {
			t.writers[[2]string{op.Key, op.Value}] = o
		}
	}
	if !o.done() {
		if o.Result.Outcome == outcome.Unknown {
			t.deletes = append(t.deletes, o)
		}
		return
	}
	t.reached(o.Result.Revision, o.returned, o)
	changed := false
	for op, r := range o.results() {
		switch {
		case op.Kind == Get && r.Found:
			t.add(Entry{op.Key, r.Value, r.Revision}, false, o.returned, o)
		case op.Kind == Set:
			t.add(Entry{op.Key, op.Value, o.Result.Revision}, false, o.returned, o)
			changed = true
		case op.Kind == Delete && r.Found:
			t.add(Entry{Key: op.Key, Revision: o.Result.Revision}, true, o.returned, o)
			changed = true
		case op.Kind == DeletePrefix && r.Count > 0:
			changed = true
		}
		for _, e := range r.Entries {
			t.add(e, false, o.returned, o)
		}
	}
	if changed {
		t.changes[o.Result.Revision] = append(t.changes[o.Result.Revision], o)
	}
}

// results returns what o, which was acknowledged, did, with the results: for a Txn those
// of the branch that was taken.
func (o *Operation) results() iter.Seq2[Op, Result] {
	return func(yield func(Op, Result) bool) {
		if o.Op.Kind != Txn {
			if !o.Result.Conflict {
				yield(o.Op, o.Result)
			}
			return
		}
		ops := o.Op.Then
		if o.Result.Conflict {
			ops = o.Op.Else
		}
		for i, r := range o.Result.Ops {
			if !yield(ops[i], r) {
				return
			}
		}
	}
}

func (t *timeline) addWatch(w Watch) {
	for i, c := range w.Changes {
		by := receipt{&w, i}
		switch c.Kind {
		case kv.Written, kv.Deleted, kv.Expired:
			t.add(Entry{c.Key, string(c.Value), uint64(c.Revision)}, c.Kind != kv.Written, w.received[i], by)
		case kv.Synced:
			t.reached(uint64(c.Revision), w.received[i], by)
		}
	}
}

// receipt is one change that a watcher received.
type receipt struct {
	watch *Watch
	i     int
}

// String returns the watcher and the change.
func (r receipt) String() string { return r.watch.String() + ": " + r.watch.change(r.i) }

// merge sorts the versions of key. Of those that are the same it keeps the one seen first.
func (t *timeline) merge(key string) {
	slices.SortFunc(t.versions[key], func(a, b *version) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), cmp.Compare(a.Value, b.Value), cmp.Compare(a.seen.seq, b.seen.seq))
	})
	t.versions[key] = slices.CompactFunc(t.versions[key], func(a, b *version) bool { return a.Entry == b.Entry && a.deleted == b.deleted })
}

// addPrefix adds the deletions made by an acknowledged DeletePrefix, whose answer does not
// name the keys.
func (t *timeline) addPrefix(o *Operation) {
	for _, key := range slices.Sorted(maps.Keys(t.versions)) {
		if v := t.at(key, o.Result.Revision); v != nil && !v.deleted && strings.HasPrefix(key, o.Op.Key) {
			t.versions[key] = append(t.versions[key], &version{
				Key: key, Revision: o.Result.Revision, deleted: true, earlier: t.mayBeDeleted(key, o.returned), seen: o.returned, by: o,
			})
			t.merge(key)
		}
	}
}

// at returns the version of key when the store was at the revision, nil if none is known.
func (t *timeline) at(key string, revision uint64) *version {
	all := t.versions[key]
	if i := sort.Search(len(all), func(i int) bool { return all[i].Revision > revision }); i > 0 {
		return all[i-1]
	}
	return nil
}

// after returns the first known version of key later than the revision, or nil.
func (t *timeline) after(key string, revision uint64) *version {
	all := t.versions[key]
	if i := sort.Search(len(all), func(i int) bool { return all[i].Revision > revision }); i < len(all) {
		return all[i]
	}
	return nil
}

// mayBeDeleted reports whether an operation of unknown outcome, called before m, can have
// deleted the key.
func (t *timeline) mayBeDeleted(key string, m moment) bool {
	return slices.ContainsFunc(t.deletes, func(o *Operation) bool { return o.called.seq < m.seq && o.Op.changes(key, "", true) })
}

// knownAt returns the highest revision that clients knew at that time.
func (t *timeline) knownAt(at time.Duration) uint64 {
	i, _ := slices.BinarySearchFunc(t.known, at, func(k knownRevision, at time.Duration) int { return cmp.Compare(k.at.at, at) })
	if i == 0 {
		return 0
	}
	return t.known[i-1].revision
}

// knownBefore returns the highest revision that a client knew of before m.
func (t *timeline) knownBefore(m moment) knownRevision {
	if i := sort.Search(len(t.known), func(i int) bool { return t.known[i].at.seq >= m.seq }); i > 0 {
		return t.known[i-1]
	}
	return knownRevision{by: never}
}

// resolve returns the operation as done if it is of unknown outcome but a client has seen
// what it wrote.
func (t *timeline) resolve(o *Operation) *Operation {
	if o.Result.Outcome != outcome.Unknown {
		return o
	}
	for _, op := range append([]Op{o.Op}, o.Op.Then...) {
		for _, v := range t.versions[op.Key] {
			if op.Kind == Set && !v.deleted && v.Value == op.Value && v.seen.seq > o.called.seq {
				done := *o
				done.Result, done.returned = Result{Outcome: outcome.Done, Revision: v.Revision}, v.seen
				return &done
			}
		}
	}
	return o
}

// resolved returns the operations for the search: those that were done, or may have changed
// something.
func (t *timeline) resolved() []*Operation {
	var ops []*Operation
	for i := range t.history.Operations {
		if o := t.resolve(&t.history.Operations[i]); o.Op.Kind != All && (o.done() || o.Result.Outcome == outcome.Unknown && o.Op.writes()) {
			ops = append(ops, o)
		}
	}
	return ops
}
