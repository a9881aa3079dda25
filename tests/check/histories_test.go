package check

import (
	"slices"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kv"
)

func TestMain(m *testing.M) { leak.Main(m) }

// writer records histories that the tests define.
type writer struct{ *Recorder }

func get(key string) Op              { return Op{Kind: Get, Key: key} }
func set(key, value string) Op       { return Op{Kind: Set, Key: key, Value: value} }
func del(key string) Op              { return Op{Kind: Delete, Key: key} }
func delPrefix(prefix string) Op     { return Op{Kind: DeletePrefix, Key: prefix} }
func list(prefix string) Op          { return Op{Kind: List, Key: prefix} }
func both(first, second Op) Op       { return Op{Kind: Txn, Then: []Op{first, second}} }
func (o Op) ifAt(revision uint64) Op { o.If = []Condition{{o.Key, revision}}; return o }

func at(revision uint64) Result { return Result{Outcome: outcome.Done, Revision: revision} }
func found(value string, revision uint64) Result {
	return Result{Outcome: outcome.Done, Found: true, Value: value, Revision: revision}
}
func deleted(revision uint64) Result { return found("", revision) }
func conflict(revision uint64) Result {
	return Result{Outcome: outcome.Done, Conflict: true, Found: revision > 0, Revision: revision}
}
func listed(revision uint64, entries ...Entry) Result {
	return Result{Outcome: outcome.Done, Revision: revision, Entries: entries}
}
func count(n int, revision uint64) Result {
	return Result{Outcome: outcome.Done, Count: n, Revision: revision}
}

var (
	none    = Result{Outcome: outcome.Done}
	notDone = Result{Outcome: outcome.NotDone}
	unknown = Result{Outcome: outcome.Unknown}
)

// did records an operation that does not overlap with others.
func (w writer) did(op Op, r Result) { w.Call(0, op).Return(r) }

// watched records a whole watch.
func (w writer) watched(prefix string, after uint64, changes ...kv.Change) {
	watch := w.Watch("w", prefix, after)
	for _, c := range changes {
		watch.Receive(c)
	}
}

func written(key, value string, revision, previous kv.Revision) kv.Change {
	return kv.Change{Kind: kv.Written, Key: key, Value: []byte(value), Revision: revision, Previous: previous, Last: true}
}
func gone(key string, revision, previous kv.Revision) kv.Change {
	return kv.Change{Kind: kv.Deleted, Key: key, Revision: revision, Previous: previous, Last: true}
}
func existing(key, value string, revision kv.Revision) kv.Change {
	c := written(key, value, revision, 0)
	c.Existing, c.Last = true, false
	return c
}
func synced(revision kv.Revision) kv.Change {
	return kv.Change{Kind: kv.Synced, Revision: revision, Last: true}
}
func resync(previous kv.Revision) kv.Change { return kv.Change{Kind: kv.Resync, Previous: previous} }
func more(c kv.Change) kv.Change            { c.Last = false; return c }

// history must fail the named checkers, and no others.
type history struct {
	name     string
	checkers []string
	write    func(w writer)
}

func testHistories(t *testing.T, histories []history) {
	for _, tt := range histories {
		t.Run(tt.name, func(t *testing.T) {
			w := writer{NewRecorder()}
			tt.write(w)
			r := check(w.History())
			if got := r.failed(); !slices.Equal(got, tt.checkers) {
				t.Errorf("checkers that failed: %v, want %v: %v", got, tt.checkers, r.violations)
			}
		})
	}
}

// failed returns the checkers that found something, sorted.
func (r *report) failed() []string {
	var names []string
	for _, v := range r.violations {
		names = append(names, v.checker)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

var (
	linearizable = []string{"linearizable"}
	revisions    = []string{"revisions"}
	keys         = []string{"linearizable", "revisions"}
	watches      = []string{"watches"}
	locks        = []string{"locks"}
)

func TestKeys(t *testing.T) {
	testHistories(t, []history{
		{"stale read", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2"), at(2))
			w.did(get("a"), found("1", 1))
		}},
		{"reads of both versions during a write", nil, func(w writer) {
			w.did(set("a", "1"), at(1))
			o := w.Call(1, set("a", "2"))
			w.did(get("a"), found("1", 1))
			w.did(get("a"), found("2", 2))
			o.Return(at(2))
		}},
		{"reads in the wrong order during a write", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			o := w.Call(1, set("a", "2"))
			w.did(get("a"), found("2", 2))
			w.did(get("a"), found("1", 1))
			o.Return(at(2))
		}},
		{"stale read, seen by the revision of another key", revisions, func(w writer) {
			w.did(set("a", "1"), at(1))
			o := w.Call(1, set("a", "2"))
			w.did(set("b", "3"), at(3))
			w.did(get("a"), found("1", 1))
			o.Return(at(2))
		}},
		{"write not found", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(get("a"), none)
		}},
		{"read after a delete", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(del("a"), deleted(2))
			w.did(get("a"), found("1", 1))
		}},
		{"deleted twice", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(del("a"), deleted(2))
			w.did(del("a"), deleted(3))
		}},
		{"lost update", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			x, y := w.Call(1, set("a", "2").ifAt(1)), w.Call(2, set("a", "3").ifAt(1))
			x.Return(at(2))
			y.Return(at(3))
		}},
		{"one of two conditional writes", nil, func(w writer) {
			w.did(set("a", "1"), at(1))
			x, y := w.Call(1, set("a", "2").ifAt(1)), w.Call(2, set("a", "3").ifAt(1))
			x.Return(conflict(2))
			y.Return(at(2))
		}},
		{"conflict although the condition held", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2").ifAt(1), conflict(1))
		}},
		{"conflict with the wrong revision", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2"), at(2))
			w.did(set("a", "3").ifAt(1), conflict(3))
		}},
		{"created twice", linearizable, func(w writer) {
			w.did(set("a", "1").ifAt(0), at(1))
			w.did(set("a", "2").ifAt(0), at(2))
		}},
		{"value never written", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(get("a"), found("7", 2))
		}},
		{"value of another key", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("b", "2"), at(2))
			w.did(get("b"), found("1", 1))
		}},
		{"value read before it was written", keys, func(w writer) {
			w.did(get("a"), found("1", 1))
			w.did(set("a", "1"), at(1))
		}},
		{"write applied twice", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2"), at(2))
			w.did(get("a"), found("1", 3))
		}},
		{"one revision for two writes", revisions, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("b", "2"), at(1))
		}},
		{"one revision for two concurrent writes", revisions, func(w writer) {
			x, y := w.Call(1, set("a", "1")), w.Call(2, set("b", "2"))
			x.Return(at(1))
			y.Return(at(1))
		}},
		{"revisions against real time, on one key", keys, func(w writer) {
			w.did(set("a", "1"), at(2))
			w.did(set("a", "2"), at(1))
		}},
		{"revisions against real time, on two keys", revisions, func(w writer) {
			w.did(set("a", "1"), at(2))
			w.did(set("b", "2"), at(1))
		}},
		{"revisions against real time, not by the latest answer", revisions, func(w writer) {
			x, y := w.Call(1, set("a", "1")), w.Call(2, set("b", "2"))
			x.Return(at(5))
			y.Return(at(3))
			w.did(set("c", "3"), at(4))
		}},
		{"revisions with gaps", nil, func(w writer) {
			w.did(set("a", "1"), at(5))
			w.did(del("b"), at(7)) // it does not exist: the revision is that of the store
			w.did(set("b", "2"), at(9))
			w.did(list(""), listed(11, Entry{"a", "1", 5}, Entry{"b", "2", 9}))
		}},
	})
}

func TestUnknownOutcomes(t *testing.T) {
	testHistories(t, []history{
		{"failed write seen", keys, func(w writer) {
			w.did(set("a", "1"), notDone)
			w.did(get("a"), found("1", 1))
		}},
		{"failed write not seen", nil, func(w writer) {
			w.did(set("a", "1"), notDone)
			w.did(get("a"), none)
		}},
		{"applied late", nil, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(get("a"), none)
			w.did(set("b", "2"), at(1))
			w.did(get("a"), found("1", 2))
		}},
		{"never applied", nil, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(set("a", "2").ifAt(0), at(1))
			w.did(get("a"), found("2", 1))
		}},
		{"never returned, applied", nil, func(w writer) {
			w.Call(1, set("a", "1"))
			w.did(get("a"), found("1", 1))
		}},
		{"seen only by a conflict", nil, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(set("a", "2").ifAt(0), conflict(1))
			w.did(set("a", "3").ifAt(1), at(2))
		}},
		{"applied twice", keys, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(get("a"), found("1", 1))
			w.did(set("a", "2"), at(2))
			w.did(get("a"), found("1", 3))
		}},
		{"applied and gone again", linearizable, func(w writer) {
			w.did(set("a", "1"), unknown)
			w.did(get("a"), found("1", 1))
			w.did(get("a"), none)
		}},
		{"applied at a revision given to another write", keys, func(w writer) {
			w.did(set("a", "0"), at(1))
			w.did(set("a", "1"), unknown)
			w.did(set("a", "2"), at(2))
			w.did(get("a"), found("1", 2))
		}},
		{"seen before it was called", keys, func(w writer) {
			w.did(get("a"), found("1", 1))
			w.did(set("a", "1"), unknown)
		}},
		{"applied although the condition cannot hold", linearizable, func(w writer) {
			w.did(set("a", "0"), at(1))
			w.did(set("a", "1"), at(2))
			w.did(set("a", "2").ifAt(1), unknown)
			w.did(get("a"), found("2", 3))
		}},
		{"a delete", nil, func(w writer) {
			w.did(set("a", "0"), at(1))
			w.did(del("a"), unknown)
			w.did(get("a"), found("0", 1))
			w.did(get("a"), none)
		}},
		{"a transaction", nil, func(w writer) {
			w.did(both(set("a", "3"), set("b", "4")), unknown)
			w.did(list(""), listed(4, Entry{"a", "3", 3}, Entry{"b", "4", 3}))
		}},
		{"half a transaction", linearizable, func(w writer) {
			w.did(set("b", "2"), at(2))
			w.did(both(set("a", "3"), set("b", "4")), unknown)
			w.did(list(""), listed(3, Entry{"a", "3", 3}, Entry{"b", "2", 2}))
		}},
		{"a transaction with two revisions", linearizable, func(w writer) {
			w.did(both(set("a", "3"), set("b", "4")), unknown)
			w.did(list(""), listed(4, Entry{"a", "3", 3}, Entry{"b", "4", 4}))
		}},
	})
}

func TestManyKeys(t *testing.T) {
	move := func(value string) Op {
		return Op{Kind: Txn, If: []Condition{{"a", 1}}, Then: []Op{get("a"), set("b", value)}, Else: []Op{get("a")}}
	}
	testHistories(t, []history{
		{"half a transaction", keys, func(w writer) {
			w.did(set("b", "2"), at(2))
			w.did(both(set("a", "3"), set("b", "4")), Result{Outcome: outcome.Done, Revision: 3, Ops: []Result{at(3), at(3)}})
			w.did(list(""), listed(3, Entry{"a", "3", 3}, Entry{"b", "2", 2}))
		}},
		{"either branch", nil, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(move("2"), Result{Outcome: outcome.Done, Revision: 2, Ops: []Result{found("1", 1), at(2)}})
			w.did(set("a", "3"), at(3))
			w.did(move("4"), Result{Outcome: outcome.Done, Revision: 3, Conflict: true, Ops: []Result{found("3", 3)}})
		}},
		{"the wrong branch", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(move("4"), Result{Outcome: outcome.Done, Revision: 1, Conflict: true, Ops: []Result{found("1", 1)}})
		}},
		{"list without an entry", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("b", "2"), at(2))
			w.did(list(""), listed(2, Entry{"b", "2", 2}))
		}},
		{"list at an old revision", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2"), at(2))
			w.did(list("a"), listed(1, Entry{"a", "1", 1}))
		}},
		{"lists at falling revisions", revisions, func(w writer) {
			w.did(list("x"), listed(2))
			w.did(list("y"), listed(1))
		}},
		{"list without a change that its revision includes", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			o := w.Call(1, set("a", "2"))
			w.did(list(""), listed(3, Entry{"a", "1", 1}))
			o.Return(at(2))
		}},
		{"more deleted than existed", linearizable, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(delPrefix(""), count(2, 2))
		}},
		{"read after a delete by prefix", keys, func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(delPrefix(""), count(1, 2))
			w.did(get("a"), found("1", 1))
		}},
	})
}

func TestFinalState(t *testing.T) {
	final := func(entries ...Entry) func(w writer) {
		return func(w writer) {
			w.did(set("a", "1"), at(1))
			w.did(set("a", "2"), at(2))
			w.did(set("b", "3"), at(3))
			w.did(del("b"), deleted(4))
			w.did(set("c", "4"), at(5))
			w.did(del("c").ifAt(5), unknown)
			w.did(set("d", "6"), unknown)
			w.did(Op{Kind: All}, listed(0, entries...))
		}
	}
	testHistories(t, []history{
		{"as acknowledged", nil, final(Entry{"a", "2", 2}, Entry{"c", "4", 5})},
		{"with the writes of unknown outcome", nil, final(Entry{"a", "2", 2}, Entry{"d", "6", 7})},
		{"write lost", linearizable, final(Entry{"c", "4", 5})},
		{"last write lost", keys, final(Entry{"a", "1", 1}, Entry{"c", "4", 5})},
		{"other value", keys, final(Entry{"a", "1", 2}, Entry{"c", "4", 5})},
		{"deleted key is back", keys, final(Entry{"a", "2", 2}, Entry{"b", "3", 3})},
		{"deleted key at a new revision", keys, final(Entry{"a", "2", 2}, Entry{"b", "3", 6})},
		{"key never written", keys, final(Entry{"a", "2", 2}, Entry{"e", "7", 8})},
		{"revision of another key", revisions, final(Entry{"a", "2", 2}, Entry{"d", "6", 4})},
	})
}
