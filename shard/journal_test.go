package shard_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func TestJournalFollowsItsShard(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		j := first.open()
		appendNotes(t, j, "a", "b")
		wantNotes(t, j, "a", "b")

		first.release()
		wantNotDone(t, j.Append(t.Context(), "late"), kv.ErrNotHeld, `append to journal "tenants/0"`)

		j = s.hold("bravo").open()
		appendNotes(t, j, "c")
		s.Kill("bravo")

		// Loading waits for no other node, and writes nothing.
		third, began := s.hold("charlie"), time.Now()
		third.intercept = func(journal.Txn, func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			t.Error("a write")
			return kv.TxnResult{}, errNoReply
		}
		wantNotes(t, third.open(), "a", "b", "c")
		if took := time.Since(began); took != 0 {
			t.Errorf("loading took %v", took)
		}
	})
}

func TestAppendWhileDraining(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		stop := s.run("alpha", func(ctx context.Context, o *shard.Shard) error {
			j, err := shard.OpenJournal(ctx, o, (*notes).add)
			if err != nil {
				return err
			}

			<-o.Draining()
			return j.Append(ctx, "last")
		})
		s.awaitBalanced(1)
		stop()

		wantNotes(t, s.hold("alpha").open(), "last")
	})
}

// TestFormerOwnerCannotAppend: a write of an owner that was paused arrives after the take-over.
func TestFormerOwnerCannotAppend(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		j := first.open()
		appendNotes(t, j, "a")

		var deliver func() (kv.TxnResult, error)
		first.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if deliver == nil {
				deliver = send
			}
			return kv.TxnResult{}, errNoReply
		}
		if err := j.Append(within(t, time.Second), "late"); kith.OutcomeOf(err) != kith.Unknown {
			t.Fatalf("got %v, want an unknown outcome", err)
		}
		first.release()

		second := s.hold("bravo")
		appendNotes(t, second.open(), "b")
		if _, err := deliver(); err != nil {
			t.Fatal(err)
		}
		second.crash()

		wantNotes(t, s.hold("alpha").open(), "a", "b")
	})
}

func TestConcurrentAppendsShareWrites(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		first, writes := s.hold("alpha"), 0
		first.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			writes++
			return send()
		}
		j := first.open()

		var wg sync.WaitGroup
		for caller := range 32 {
			wg.Go(func() {
				for i := range 10 {
					note := fmt.Sprint(caller, ".", i)
					if err := j.Append(t.Context(), note); err != nil || !slices.Contains(notesOf(j), note) {
						t.Errorf("%s is not applied; error %v", note, err)
					}
				}
			})
		}
		wg.Wait()
		first.crash()

		if all := notesOf(j); len(all) != 320 || writes > 25 {
			t.Errorf("%d notes in %d writes", len(all), writes)
		}
		wantNotes(t, s.hold("bravo").open(), notesOf(j)...)
	})
}

func TestAppendWhoseContextEnds(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		held.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			time.Sleep(time.Minute)
			return send()
		}
		j := held.open()

		if err := j.Append(within(t, time.Second), "sent"); kith.OutcomeOf(err) != kith.Unknown {
			t.Errorf("got %v, want an unknown outcome", err)
		}
		wantNotDone(t, j.Append(within(t, time.Second), "waits"), context.DeadlineExceeded, "")

		appendNotes(t, j, "next")
		wantNotes(t, j, "sent", "next")
	})
}

func TestJournalSizeFollowsTheState(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		applied := 0
		open := func(h *heldShard) *shard.Journal[int, int] {
			j, err := shard.OpenJournal(t.Context(), h, func(sum *int, n int) { *sum, applied = *sum+n, applied+1 })
			if err != nil {
				t.Fatal(err)
			}
			return j
		}

		first := s.hold("alpha")
		j := open(first)
		for range 1000 {
			if err := j.Append(t.Context(), 2); err != nil {
				t.Fatal(err)
			}
		}
		first.crash()

		applied = 0
		open(s.hold("alpha")).Read(func(sum *int) {
			if keys, _ := s.journalKeys(); *sum != 2000 || applied > 0 || len(keys) > 66 {
				t.Errorf("the sum is %d, from %d events in %d keys", *sum, applied, len(keys))
			}
		})
	})
}

func TestStateLargerThanATransaction(t *testing.T) {
	long.Test(t)
	withService(t, 1, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		repeat := func(state *string, n int) { *state += strings.Repeat("x", n) }
		j, err := shard.OpenJournal(t.Context(), first, repeat)
		for i := 0; i < 65 && err == nil; i++ {
			err = j.Append(t.Context(), kv.MaxTxn/60)
		}
		if err != nil {
			t.Fatal(err)
		}
		first.release()

		if j, err = shard.OpenJournal(t.Context(), s.hold("alpha"), repeat); err != nil {
			t.Fatal(err)
		}
		j.Read(func(state *string) {
			if _, stored := s.journalKeys(); len(*state) != kv.MaxTxn/60*65 || stored < kv.MaxTxn {
				t.Errorf("a state of %d bytes, and %d in keys", len(*state), stored)
			}
		})
	})
}

func TestEventsThatAreRefused(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		j := s.hold("alpha").open()
		wantNotDone(t, j.Append(t.Context(), "\xff"), shard.ErrInvalid, "UTF-8")
		wantNotDone(t, j.Append(t.Context(), strings.Repeat("x", shard.MaxEvent)), kv.ErrTooLarge, "the limit is 1000000")
	})
}

// TestChangeLargerThanAValue: it is stored as a snapshot.
func TestChangeLargerThanAValue(t *testing.T) {
	for limit, size := range map[uint64]int{1024: 2000, 4 << 20: 2 << 20} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			s.setJournalLimits(kith.Limits{ValueBytes: limit})
			grow := func(text *string, n int) int { *text += strings.Repeat("x", n); return len(*text) }

			first := s.hold("alpha")
			m := mustOpen(first, grow)
			for _, n := range []int{1, size, 1} {
				mustDo(t, m, n)
			}
			first.crash()

			if got := mustDo(t, mustOpen(s.hold("alpha"), grow), 0); got != size+2 {
				t.Errorf("the state has %d bytes, want %d", got, size+2)
			}
		})
	}
}

func TestEventAtWhichTheFunctionPanics(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		j := first.open()
		wantNotDone(t, j.Append(t.Context(), "!alone"), shard.ErrInvalid, "panic: bad note")

		var wg sync.WaitGroup
		for _, note := range []string{"a", "b", "!1", "c", "!2", "d"} { // all but the first share a write
			wg.Go(func() {
				if err := j.Append(t.Context(), note); (err != nil) != (note[0] == '!') {
					t.Errorf("%s: %v", note, err)
				}
			})
			time.Sleep(time.Microsecond)
		}
		wg.Wait()
		wantNotes(t, j, "a", "b", "c", "d")

		first.crash()
		wantNotes(t, s.hold("bravo").open(), "a", "b", "c", "d")
	})
}

func TestOpenJournalRefuses(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held, ctx := s.hold("alpha"), t.Context()

		type private struct{ count int }
		_, err := shard.OpenJournal(ctx, held, func(p *private, n int) { p.count += n })
		wantNotDone(t, err, shard.ErrInvalid, "state.count is not exported")
		_, err = shard.OpenJournal(ctx, held, func(n *int, p private) { *n += p.count })
		wantNotDone(t, err, shard.ErrInvalid, "event.count is not exported")
		_, err = shard.OpenJournal[int, int](ctx, held, nil)
		wantNotDone(t, err, shard.ErrInvalid, "the function is nil")

		for _, none := range []shard.Owned{nil, (*shard.Shard)(nil), new(shard.Shard)} {
			_, err = shard.OpenJournal(ctx, none, (*notes).add)
			wantNotDone(t, err, shard.ErrInvalid, "the shard is not one")
		}

		j := held.open()
		_, err = shard.OpenJournal(ctx, held, (*notes).add)
		wantNotDone(t, err, shard.ErrInvalid, "already open")
		appendNotes(t, j, "a")
	})
}

// TestRollBackLosesNothing: an old release refuses what it does not understand, in patches and in
// snapshots, and leaves it for a new one.
func TestRollBackLosesNothing(t *testing.T) {
	type oldAccount struct{ Paid int }
	type account struct {
		Paid     int
		Refunded int `json:",omitzero"`
	}
	add := func(sum *account, a account) { sum.Paid, sum.Refunded = sum.Paid+a.Paid, sum.Refunded+a.Refunded }

	for _, c := range []struct {
		event   account
		times   int
		refusal string
	}{
		{account{Paid: 1}, 70, ""},
		{account{Refunded: 1}, 1, `decode the state: json: unknown field "Refunded"`},
		{account{Refunded: 1}, 64, `decode the state: json: unknown field "Refunded"`},
	} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			first := s.hold("alpha")
			j, err := shard.OpenJournal(t.Context(), first, add)
			for i := 0; i < c.times && err == nil; i++ {
				err = j.Append(t.Context(), c.event)
			}
			if err != nil {
				t.Fatal(err)
			}
			first.crash()

			second := s.hold("alpha")
			_, err = shard.OpenJournal(t.Context(), second, func(sum *oldAccount, a oldAccount) { sum.Paid += a.Paid })
			if c.refusal == "" {
				if err != nil {
					t.Error(err)
				}
				return
			}
			wantNotDone(t, err, shard.ErrUnreadable, c.refusal)

			if j, err = shard.OpenJournal(t.Context(), second, add); err != nil {
				t.Fatal(err)
			}
			j.Read(func(sum *account) {
				if sum.Refunded != c.times {
					t.Errorf("got %+v", sum)
				}
			})
		})
	}
}

func TestRepairOfAStoredEvent(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		s.storeEvents(`"a"`, `"b"`, `"c"`)

		const key = "kith/journals/tenants/1/0/0000000000/events/0000000001"
		set := func(value string) {
			if _, err := s.Node("alpha").KV().Set(t.Context(), key, []byte(value)); err != nil {
				t.Fatal(err)
			}
		}

		second := s.hold("alpha")
		for value, want := range map[string]string{`{`: "unexpected end of JSON input", `"!b"`: "panic: bad note"} {
			set(value)
			_, err := shard.OpenJournal(t.Context(), second, (*notes).add)
			wantNotDone(t, err, shard.ErrUnreadable, key+`": event on line 1: `+want)
		}

		set("")
		wantNotes(t, second.open(), "a", "c")
	})
}

func TestJournalsAndTheCount(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		appendNotes(t, first.open(), "a")
		wantNotDone(t, s.set("alpha").DeleteJournals(t.Context()), shard.ErrInvalid, "the set has workers")
		first.release()

		s.count = 10
		second := s.hold("alpha")
		_, err := shard.OpenJournal(t.Context(), second, (*notes).add)
		wantNotDone(t, err, shard.ErrCount, "this worker uses 10 shards, but the journals are for 1")
		second.release()

		// A set whose name begins with this one is not affected.
		other := journal.SetPrefix(setName+"/1") + "1/0/head"
		if _, err := s.Node("alpha").KV().Set(t.Context(), other, nil); err != nil {
			t.Fatal(err)
		}
		if err := s.set("alpha").DeleteJournals(t.Context()); err != nil {
			t.Fatal(err)
		}
		if keys, _ := s.journalKeys(); !slices.Equal(keys, []string{other}) {
			t.Errorf("keys: %q", keys)
		}
		wantNotes(t, s.hold("alpha").open())
	})
}

func TestJournalDeletedUnderItsOwner(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		j := first.open()
		appendNotes(t, j, "a")

		if _, _, err := s.Node("alpha").KV().DeletePrefix(t.Context(), "kith/journals/"); err != nil {
			t.Fatal(err)
		}
		wantNotDone(t, j.Append(t.Context(), "b"), kv.ErrNotHeld, "changed or deleted the journal's keys")

		if keys, _ := s.journalKeys(); first.ctx.Err() == nil || len(keys) > 0 {
			t.Errorf("the shard's context has the error %v; keys: %q", first.ctx.Err(), keys)
		}
		s.Await("the shard to start again", func() bool { return s.started() == 2 })
	})
}
