package check

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kith-go/kith/internal/base/outcome"
)

// checkRevisions reports where the revisions in answers and changes
// contradict one another, real time, or what was requested:
//
//   - one revision for two changes, or two versions of a key with one revision;
//   - a version that no operation can have made: a value never written, one written twice,
//     or seen before it was written;
//   - a change whose revision is not above one that a client knew of before the call;
//   - a read that returned a version replaced at a revision that a client knew of before
//     the call, even if that became known through another key.
func checkRevisions(t *timeline, r *report) {
	for _, revision := range slices.Sorted(maps.Keys(t.changes)) {
		if all := t.changes[revision]; len(all) > 1 {
			r.fail("revision %d was given to %d changes:\n  %v\n  %v", revision, len(all), all[0], all[1])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t.versions)) {
		for i, version := range t.versions[key] {
			if i > 0 && t.versions[key][i-1].Revision == version.Revision {
				r.fail("two versions of %q at revision %d, from\n  %v\n  %v", key, version.Revision, t.versions[key][i-1].by, version.by)
			}
			if problem := t.explain(version); problem != "" {
				r.fail("%v (deleted: %v) was seen by\n  %v\n%s", version.Entry, version.deleted, version.by, problem)
			}
		}
	}
	for i := range t.history.Operations {
		if o := &t.history.Operations[i]; o.done() {
			t.checkOrder(o, r)
		}
	}
}

// explain returns why no operation can have made the version, "" if one can.
func (t *timeline) explain(v *version) string {
	writer := t.writers[[2]string{v.Key, v.Value}]
	changes := t.changes[v.Revision]
	switch {
	case len(changes) > 0 && !changes[0].Op.changes(v.Key, v.Value, v.deleted):
		return fmt.Sprintf("but its revision was given to\n  %v", changes[0])
	case v.deleted && len(changes) == 0 && !t.mayBeDeleted(v.Key, v.seen):
		return "but no operation had deleted it"
	case v.deleted:
		return ""
	case writer == nil || writer.called.seq > v.seen.seq:
		return "but no operation had written it"
	case writer.Result.Outcome == outcome.NotDone || writer.Result.Conflict:
		return fmt.Sprintf("but it was not written by\n  %v", writer)
	}
	for _, other := range t.versions[v.Key] {
		if other.Value == v.Value && !other.deleted && other.Revision < v.Revision {
			return fmt.Sprintf("but that was written once, at revision %d", other.Revision)
		}
	}
	return ""
}

// checkOrder compares the result of o with what was known when it was called.
func (t *timeline) checkOrder(o *Operation, r *report) {
	known := t.knownBefore(o.called)
	revision := o.Result.Revision
	changed := slices.Contains(t.changes[revision], o)
	if changed && revision <= known.revision {
		r.fail("the change\n  %v\nis not later than revision %d, known before its call from\n  %v", o, known.revision, known.by)
	}
	if o.Op.Kind == List && revision < known.revision {
		r.fail("stale read\n  %v\nafter revision %d was known from\n  %v", o, known.revision, known.by)
	}
	if (o.Op.Kind == List || o.Op.Kind == Txn) && revision > known.revision {
		known = knownRevision{revision, o.returned, o} // the answer contains the revision of the store
	}
	for op, result := range o.results() {
		read := result.Entries
		if op.Kind == Get && result.Found {
			read = []Entry{{op.Key, result.Value, result.Revision}}
		}
		for _, e := range read {
			if next := t.after(e.Key, e.Revision); next != nil && next.Revision <= known.revision && !(changed && next.Revision == revision) {
				r.fail("stale read of %v by\n  %v\nafter revision %d replaced it, seen by\n  %v\nand the store was known to be at revision %d from\n  %v",
					e, o, next.Revision, next.by, known.revision, known.by)
			}
		}
	}
}
