package shard_test

import (
	"encoding/json"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

const firstJournal = "kith/journals/tenants/1/0/"

func (s *service) commit(op kv.Op) {
	if _, err := s.Node("alpha").KV().Commit(s.t.Context(), kv.Txn().Then(op)); err != nil {
		s.t.Fatal(err)
	}
}

// export returns the journal of the first shard.
func (s *service) export() journal.File {
	f, err := journal.Export(s.t.Context(), s.set("alpha").JournalAdmin().Store, setName, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	return f
}

// importFile imports a file through its text.
func (h *heldShard) importFile(f journal.File) error {
	text, err := json.MarshalIndent(f, "", "  ")
	if err == nil {
		f, err = journal.ParseFile(text)
	}
	if err != nil {
		return err
	}
	return journal.Import(h.ctx, h.JournalHost().Store, h, f, false)
}

func TestKeysThatChangeUnderTheOwner(t *testing.T) {
	const generation = firstJournal + "0000000001/"
	for name, c := range map[string]struct {
		change   kv.Op
		restored bool
	}{
		"first event deleted": {kv.OpDelete(generation + "events/0000000000"), true},
		"last event deleted":  {kv.OpDelete(generation + "events/0000000001"), true},
		"event changed":       {kv.OpSet(generation+"events/0000000001", []byte("{")), true},
		"event added":         {kv.OpSet(generation+"events/0000000007", []byte(`"x"`)), true},
		"snapshot changed":    {kv.OpSet(generation+"snapshot/0000000000", []byte("[]")), true},
		"generation deleted":  {kv.OpDeletePrefix(generation), true},
		"head deleted":        {kv.OpDelete(firstJournal + "head"), false},
		"foreign key":         {kv.OpSet(firstJournal+"readme", nil), false},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, 1, 1, func(t *testing.T, s *service) {
				first, want := s.hold("alpha"), manyNotes(66)
				j := first.open()
				appendNotes(t, j, want...)

				s.commit(c.change)
				if err := j.Append(t.Context(), "last"); (err == nil) != c.restored {
					t.Fatalf("the next append: %v", err)
				}
				first.crash()

				next := s.hold("alpha")
				if c.restored {
					wantNotes(t, next.open(), append(want, "last")...)
					return
				}

				f := s.export()
				if next.importFile(f) == nil {
					t.Error("the export of a damaged journal is imported as it is")
				}
				f.Damage = ""
				if err := next.importFile(f); err != nil {
					t.Fatal(err)
				}
				if got := notesOf(next.open()); len(got) < len(want) || !slices.Equal(got[:len(want)], want) { // "last" may follow
					t.Errorf("got %.4q", got)
				}
			})
		})
	}
}

// TestEventAtWhichTheFunctionHangs: an owner refuses it. If an earlier release has stored it, loading
// fails until it is removed.
func TestEventAtWhichTheFunctionHangs(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		var hanging atomic.Int32
		apply := func(n *notes, note string) {
			if n.add(note); note == "hang" {
				hanging.Add(1)
				<-t.Context().Done()
			}
		}

		first := s.hold("alpha")
		j, err := shard.OpenJournal(t.Context(), first, apply)
		if err != nil {
			t.Fatal(err)
		}
		appendNotes(t, j, "a")
		wantNotDone(t, j.Append(t.Context(), "hang"), shard.ErrInvalid, "has not returned")
		appendNotes(t, j, "b")
		wantNotes(t, j, "a", "b")
		first.crash()

		s.storeEvents(`"a"`, `"hang"`, `"b"`)
		second := s.hold("alpha")
		for range 3 {
			_, err = shard.OpenJournal(t.Context(), second, apply)
			wantNotDone(t, err, shard.ErrUnreadable, "event 2 of `kith shards journal show`")
		}
		if hanging.Load() != 2 {
			t.Errorf("%d calls hang", hanging.Load())
		}

		f := s.export()
		f.Events = slices.Delete(f.Events, 1, 2)
		if err = second.importFile(f); err == nil {
			j, err = shard.OpenJournal(t.Context(), second, apply)
		}
		if err != nil {
			t.Fatal(err)
		}
		wantNotes(t, j, "a", "b")
	})
}

func TestSlowReplayIsNotAHang(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents(`"a"`, `"b"`)

		if _, err := shard.OpenJournal(t.Context(), s.hold("alpha"), func(*notes, string) { time.Sleep(55 * time.Second) }); err != nil {
			t.Error(err)
		}
	})
}

// TestFunctionThatIsOnlySlowGetsMoreTime: journals that release 0.5.0 has stored can have such events.
func TestFunctionThatIsOnlySlowGetsMoreTime(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents(`"a"`)

		next, slow := s.hold("alpha"), func(n *notes, note string) { time.Sleep(90 * time.Second); n.add(note) }
		_, err := shard.OpenJournal(t.Context(), next, slow)
		wantNotDone(t, err, shard.ErrUnreadable, "has not returned within 1m")

		time.Sleep(time.Minute)
		j, err := shard.OpenJournal(t.Context(), next, slow)
		if err != nil {
			t.Fatal(err)
		}
		appendNotes(t, j, "b")
		wantNotes(t, j, "a", "b")
	})
}

// TestInterruptedImport stops before each transaction, and repeats the import with the same file.
func TestInterruptedImport(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		held, ids := s.hold("alpha"), manyNotes(94)
		m := held.openTally()
		for i, id := range ids {
			wantResult(t, m, id, i+1)
		}
		held.crash()

		f := s.export()
		f.Snapshot.Value, f.Results = []byte(`{"":92}`), f.Results[:92]
		for allowed := 0; ; allowed++ {
			held = s.hold("alpha")
			held.intercept = failAfter(allowed)
			err := held.importFile(f)
			if held.intercept = nil; err == nil {
				break
			}
			if !errors.Is(err, errNoReply) {
				t.Fatal(err)
			}

			wantResult(t, held.openTally(), ids[93], 94)
			held.crash()
		}

		if err := held.importFile(f); !errors.Is(err, journal.ErrOutdated) {
			t.Errorf("a second import: %v", err)
		}
		m = held.openTally()
		wantResult(t, m, ids[0], 1)
		wantResult(t, m, ids[70], 71)
		wantResult(t, m, ids[93], 93)
		s.wantOneGeneration()
	})
}

// failAfter returns a heldShard.intercept that sends only the first n transactions.
func failAfter(n int) func(journal.Txn, func() (kv.TxnResult, error)) (kv.TxnResult, error) {
	return func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
		if n--; n < 0 {
			return kv.TxnResult{}, errNoReply
		}
		return send()
	}
}
