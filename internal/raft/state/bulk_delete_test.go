package state

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// putMany writes n keys that begin with "k/" and belong to the session, unless that is 0.
func (f *feed) putMany(n int, session uint64) {
	for i := 0; i < n; {
		var ops []*statepb.Op
		for ; i < n && len(ops) < 100; i++ {
			ops = append(ops, opPutFor(fmt.Sprintf("k/%06d", i), "", 0, session))
		}
		f.ok(txn(ops...))
	}
}

// commands applies commands in one entry, and returns their results.
func (f *feed) commands(all ...*statepb.Command) (results []*statepb.Result) {
	batch := &statepb.Batch{Proposer: f.proposer, Low: f.seq + 1, Commands: all}
	for _, c := range all {
		f.seq++
		c.Seq = f.seq
	}
	for _, a := range f.apply(&statepb.Entry{Term: f.term, Batches: []*statepb.Batch{batch}}).Answers {
		results = append(results, a.Result.Message())
	}
	return results
}

// Deleting is the cure for a full quota, so it must not need more memory than the keys have.
func TestBulkDeleteAllocatesLessThanTheKeys(t *testing.T) {
	const keys = 20_000

	// With the race detector, slices.Grow allocates the room twice.
	var grown []int
	copies := uint64(testing.AllocsPerRun(1, func() { grown = slices.Grow(grown[:0:0], keys) }))

	for name, command := range map[string]func(session uint64) *statepb.Command{
		"prefix":           func(uint64) *statepb.Command { return txn(opDeletePrefix("k/")) },
		"prefix and a put": func(uint64) *statepb.Command { return txn(opDeletePrefix("k/"), opPut("done", "")) },
		"end of a session": endSession,
	} {
		t.Run(name, func(t *testing.T) {
			f := newFeed(t)
			session := f.session(1, "")
			f.putMany(keys, session)
			size := uint64(f.m.Size())

			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			f.ok(command(session))
			runtime.ReadMemStats(&after)

			allocated := after.TotalAlloc - before.TotalAlloc
			t.Logf("%d bytes for each key", allocated/keys)
			if allocated > copies*size {
				t.Errorf("it allocates %d bytes for a state of %d", allocated, size)
			}
			if len(f.last.Changes) < keys || f.m.Len() > 1 {
				t.Errorf("%d changes, and %d keys are left", len(f.last.Changes), f.m.Len())
			}
		})
	}
}

// An entry often has further changes, such as those of the locks of a session that ends.
func TestChangesAfterBulkDeleteDoNotCopyTheHistory(t *testing.T) {
	const keys, further = 20_000, 100

	var h history
	h.reserve(keys)
	reserved := cap(h.changes)
	for range keys + further {
		h.add(Change{Revision: 1})
	}

	if cap(h.changes) != reserved {
		t.Errorf("the room has grown from %d to %d changes", reserved, cap(h.changes))
	}
}

// The history forgets only at the end of an entry. Earlier releases do the same (S9).
func TestBulkDeleteBeyondTheHistory(t *testing.T) {
	const keys = 20
	start := func(t *testing.T) (f *feed, before uint64) {
		f = newFeed(t)
		f.ok(raiseFeature(PrefixFeature))
		f.ok(setLimits(&statepb.Limits{HistoryEvents: keys / 2}))
		f.putMany(keys, 0)
		return f, f.m.Revision()
	}

	t.Run("conditions in the same entry see it", func(t *testing.T) {
		f, before := start(t)
		unchanged := func(prefix string) *statepb.Command {
			c := &statepb.Condition{Test: statepb.Condition_PREFIX_UNCHANGED, Name: prefix, Revision: before}
			return iff([]*statepb.Condition{c}, []*statepb.Op{opDelete("none")}, nil)
		}

		r := f.commands(txn(opDeletePrefix("k/")), unchanged("k/"), unchanged("other/"), txn(opPut("a", "")), txn(opDelete("a")))
		if r[1].Code != statepb.Result_CONDITION_FAILED || r[1].Actual != before+1 || r[2].Code != statepb.Result_OK {
			t.Errorf("the results are %v", r)
		}
		if len(f.last.Changes) != keys+2 {
			t.Errorf("the outcome has %s", shown(f.last.Changes))
		}

		_, _, err := f.m.Changes("", before, 1)
		if e, ok := errors.AsType[*CompactedError](err); !ok || e.Compacted != before+1 {
			t.Errorf("afterwards: %v", err)
		}
		if forgotten, kept := f.m.LastChange("k/000000"), f.m.LastChange("a"); forgotten != 0 || kept != before+3 {
			t.Errorf("the last changes are %d and %d", forgotten, kept)
		}
	})

	t.Run("a higher limit in the same entry keeps it", func(t *testing.T) {
		f, before := start(t)
		f.commands(txn(opDeletePrefix("k/")), setLimits(&statepb.Limits{HistoryEvents: keys}))

		for range 2 {
			changes, _, err := f.m.Changes("k/", before, 1)
			if last := f.m.LastChange("k/000000"); len(changes) != keys || last != before+1 {
				t.Errorf("the history has %s, %v; the last change is %d", shown(changes), err, last)
			}
			f.restart()
		}
	})
}
