package check

import (
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
)

// fourWrites writes one key three times and another one once.
func fourWrites(w writer) {
	w.did(set("a", "1"), at(1))
	w.did(set("a", "2"), at(2))
	w.did(set("b", "3"), at(3))
	w.did(set("a", "4"), at(4))
}

func TestWatches(t *testing.T) {
	testHistories(t, []history{
		{"complete", nil, func(w writer) {
			fourWrites(w)
			w.did(delPrefix(""), count(2, 6))
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("a", "2", 2, 1), written("b", "3", 3, 0), written("a", "4", 4, 2),
				more(gone("a", 6, 4)), gone("b", 6, 3))
			w.watched("a", 1, written("a", "2", 2, 1), written("a", "4", 4, 2))
			w.watched("", 0, existing("a", "2", 2), synced(2), written("b", "3", 3, 0))
			w.watched("", 2, written("b", "3", 3, 0), resync(0), synced(6))
			w.watched("", 7)
		}},
		{"deletes by prefix that overlap", nil, func(w writer) {
			w.did(set("a", "1"), at(1))
			second, first := w.Call(1, delPrefix("")), w.Call(2, delPrefix(""))
			first.Return(count(1, 2))
			w.did(set("b", "3"), at(3))
			second.Return(count(1, 4))
			w.watched("", 0, synced(2), written("b", "3", 3, 0), gone("b", 4, 3))
		}},
		{"change missing", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("a", "2", 2, 1), written("a", "4", 4, 2))
		}},
		{"first change missing", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 1, written("b", "3", 3, 0))
		}},
		{"change missing that only another watcher received", watches, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(set("b", "2"), at(2))
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("b", "2", 2, 0))
			w.watched("", 0, synced(0), written("b", "2", 2, 0))
		}},
		{"change missing, seen by the previous revision of the next", watches, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(set("a", "2"), at(2))
			w.watched("", 0, synced(0), written("a", "2", 2, 1))
		}},
		{"delete by prefix missing", watches, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(delPrefix("a"), count(1, 2))
			w.did(set("b", "2"), at(3))
			w.watched("", 0, existing("a", "1", 1), synced(1), written("b", "2", 3, 0))
		}},
		{"delete by prefix missing, the next change consistent with that", watches, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(delPrefix("a"), count(1, 2))
			w.did(set("a", "2"), at(3))
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("a", "2", 3, 1))
		}},
		{"out of order", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("b", "3", 3, 0), written("a", "2", 2, 1), written("a", "4", 4, 2))
		}},
		{"received twice", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("a", "1", 1, 0))
		}},
		{"older state after a resync", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 3, written("a", "4", 4, 2), resync(0), existing("a", "2", 2), existing("b", "3", 3), synced(3))
		}},
		{"wrong previous revision", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("a", "2", 2, 0))
		}},
		{"previous revision never received", watches, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(set("a", "2"), at(5))
			w.watched("", 2, written("a", "2", 5, 4))
		}},
		{"value never written", revisions, func(w writer) {
			fourWrites(w)
			w.watched("", 4, written("c", "1", 5, 0))
		}},
		{"wrong value", revisions, func(w writer) {
			fourWrites(w)
			w.watched("", 3, written("a", "9", 4, 2))
		}},
		{"change before its write", revisions, func(w writer) {
			w.watched("", 0, synced(0), written("a", "1", 1, 0))
			w.did(set("a", "1"), at(1))
		}},
		{"delete that no client requested", revisions, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.watched("", 0, synced(0), written("a", "1", 1, 0), gone("a", 2, 1))
		}},
		{"key that expires", nil, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.Call(9, del("a").ifAt(1)) // may expire from now on
			w.did(get("a"), found("1", 1))
			w.did(get("a"), none)
			w.watched("", 0, synced(0), written("a", "1", 1, 0), gone("a", 2, 1))
			w.watched("", 0, synced(2))
		}},
		{"read older than a change received before", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			o := w.Call(1, set("a", "2"))
			w.watched("", 1, written("a", "2", 2, 1))
			o.Return(at(2))
			w.did(get("a"), found("1", 1))
		}},
		{"half a transaction", watches, func(w writer) {
			w.did(both(set("a", "1"), set("b", "2")), Result{Outcome: outcome.Done, Revision: 1, Ops: []Result{at(1), at(1)}})
			w.did(set("c", "3"), at(2))
			w.watched("", 0, synced(0), more(written("a", "1", 1, 0)), written("c", "3", 2, 0))
		}},
		{"half a transaction marked as complete", watches, func(w writer) {
			w.did(both(set("a", "1"), set("b", "2")), Result{Outcome: outcome.Done, Revision: 1, Ops: []Result{at(1), at(1)}})
			w.watched("", 0, synced(0), written("a", "1", 1, 0))
		}},
		{"half a transaction of unknown outcome", watches, func(w writer) {
			w.did(both(set("a", "1"), set("b", "2")), unknown)
			w.did(set("c", "3"), at(2))
			w.watched("", 0, synced(0), more(written("a", "1", 1, 0)), written("c", "3", 2, 0))
		}},
		{"second half after the first was marked as complete", watches, func(w writer) {
			w.did(both(set("a", "1"), set("b", "2")), Result{Outcome: outcome.Done, Revision: 1, Ops: []Result{at(1), at(1)}})
			w.watched("", 0, synced(0), written("a", "1", 1, 0), written("b", "2", 1, 0))
		}},
		{"first half of a transaction, second to come", nil, func(w writer) {
			w.did(both(set("a", "1"), set("b", "2")), Result{Outcome: outcome.Done, Revision: 1, Ops: []Result{at(1), at(1)}})
			w.watched("", 0, synced(0), more(written("a", "1", 1, 0)))
		}},
		{"state without a key", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, existing("a", "4", 4), synced(4))
		}},
		{"state with an old version", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, existing("a", "2", 2), existing("b", "3", 3), synced(4))
		}},
		{"state newer than its revision", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, existing("a", "4", 4), existing("b", "3", 3), synced(3))
		}},
		{"state with a newer key", watches, func(w writer) {
			fourWrites(w)
			w.did(set("c", "5"), at(5))
			w.watched("", 0, existing("a", "4", 4), existing("b", "3", 3), existing("c", "5", 5), synced(4))
		}},
		{"state with a key twice", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, existing("a", "4", 4), existing("b", "3", 3), existing("b", "3", 3), synced(4))
		}},
		{"state that changes while it is received", nil, func(w writer) {
			fourWrites(w)
			w.did(set("c", "5"), at(5))
			w.did(del("b"), deleted(6))
			w.watched("", 0, existing("a", "2", 2), existing("b", "3", 3), existing("a", "4", 4), gone("b", 6, 3), existing("c", "5", 5), synced(6))
		}},
		{"state that goes back while it is received", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, existing("a", "4", 4), existing("a", "2", 2), existing("b", "3", 3), synced(4))
		}},
		{"resync that hides a change it does not announce as lost", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 2, resync(3), existing("a", "4", 4), existing("b", "3", 3), synced(4))
		}},
		{"previous revision not in the state", watches, func(w writer) {
			fourWrites(w)
			w.did(set("c", "5"), at(6))
			w.watched("", 3, resync(0), existing("a", "4", 4), existing("b", "3", 3), synced(5), written("c", "5", 6, 2))
		}},
		{"state without a resync", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 3, existing("a", "4", 4), existing("b", "3", 3), synced(4))
		}},
		{"changes before the state", watches, func(w writer) {
			fourWrites(w)
			w.watched("", 0, written("a", "1", 1, 0))
		}},
		{"wrong prefix", watches, func(w writer) {
			fourWrites(w)
			w.watched("b", 2, written("b", "3", 3, 0), written("a", "4", 4, 2))
		}},
	})
}
