package shard_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// smallTxns makes a snapshot of more than 2 KiB take several transactions.
var smallTxns = kith.Limits{ValueBytes: 1024, TxnOps: 5}

// manyNotes returns n different notes of 100 bytes.
func manyNotes(n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprintf("%-100d", i))
	}
	return all
}

// wantOneGeneration checks that the journal has only its head and the keys that belong to it.
func (s *service) wantOneGeneration() {
	s.t.Helper()
	time.Sleep(time.Second) // for the writer

	keys, _ := s.journalKeys()
	generations := make(map[string]bool)
	for _, key := range keys {
		generations[strings.Split(key, "/")[5]] = true
	}
	if len(generations) != 2 || !generations["head"] {
		s.t.Errorf("keys: %q", keys)
	}
}

// TestUnknownOutcomesAreResolved loses the reply to each kind of write. The write has taken effect,
// or arrives one or several writes later.
func TestUnknownOutcomesAreResolved(t *testing.T) {
	for _, delay := range []int{0, 1, 2, 3, 70} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			s.setJournalLimits(smallTxns)
			first := s.hold("alpha")

			writes, seen, late := 0, make(map[string]bool), make(map[int]func() (kv.TxnResult, error))
			first.intercept = func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
				if writes++; late[writes] != nil {
					late[writes]()
				}

				text := fmt.Sprint(txn.Ops)
				if seen[text] {
					return send()
				}

				seen[text], late[writes+delay] = true, send
				if delay == 0 {
					send()
				}
				return kv.TxnResult{}, errNoReply
			}

			j, want := first.open(), manyNotes(70)
			appendNotes(t, j, want[:66]...)
			wantNotDone(t, j.Append(t.Context(), "!"), shard.ErrInvalid, "panic")
			appendNotes(t, j, want[66:]...)
			wantNotes(t, j, want...)

			for _, send := range late {
				send()
			}
			s.wantOneGeneration()
			first.crash()
			wantNotes(t, s.hold("alpha").open(), want...)
		})
	}
}

// TestRefusedEventStaysRefused: the first attempt is delayed, and the second one meets the quota.
func TestRefusedEventStaysRefused(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		first := s.hold("alpha")
		j := first.open()
		appendNotes(t, j, "a")
		s.setJournalLimits(kith.Limits{StateBytes: 1024})

		var deliver func() (kv.TxnResult, error)
		first.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if deliver != nil {
				return send()
			}
			deliver = send
			return kv.TxnResult{}, errNoReply
		}
		wantNotDone(t, j.Append(t.Context(), strings.Repeat("x", 2000)), kv.ErrQuota, "state_bytes")

		s.setJournalLimits(kith.Limits{StateBytes: 1 << 20})
		if _, err := deliver(); err != nil {
			t.Fatal(err)
		}
		first.crash()
		wantNotes(t, s.hold("alpha").open(), "a")
	})
}

// TestCrashInASnapshot stops an owner before each of the four transactions of a snapshot.
func TestCrashInASnapshot(t *testing.T) {
	for written := range 4 {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			s.setJournalLimits(smallTxns)
			first, left := s.hold("alpha"), 1+64+written // the head and the events come first
			first.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
				if left--; left < 0 {
					return kv.TxnResult{}, errNoReply
				}
				return send()
			}

			appendNotes(t, first.open(), manyNotes(64)...)
			time.Sleep(time.Second)
			first.release()
			if keys, _ := s.journalKeys(); len(keys) != 1+64+max(2*written-1, 0) {
				t.Fatalf("after %d transactions there are %d keys", written, len(keys))
			}

			for range 2 {
				next := s.hold("alpha")
				wantNotes(t, next.open(), manyNotes(64)...)
				s.wantOneGeneration()
				next.release()
			}
		})
	}
}

func TestJournalAtTheQuota(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		const quota = 6000
		s.setJournalLimits(kith.Limits{StateBytes: quota})
		first := s.hold("alpha")
		j := first.open()

		// Events are refused only when the state itself has taken the room.
		var want []string
		for _, note := range manyNotes(100) {
			if err := j.Append(t.Context(), note); err != nil {
				wantNotDone(t, err, kv.ErrQuota, "kith limits state_bytes")
				break
			}
			want = append(want, note)
		}
		if keys, used := s.journalKeys(); len(keys) != 2 || used < quota-103 || len(want) == 100 {
			t.Fatalf("%d notes take %d bytes in %q", len(want), used, keys)
		}
		wantNotes(t, j, want...)
		wantNotDone(t, j.Append(t.Context(), "!"), shard.ErrInvalid, "panic")

		// Far above the quota, the next owner can still shrink the state.
		s.setJournalLimits(kith.Limits{StateBytes: 1024})
		first.release()
		second := s.hold("alpha")
		j = second.open()
		appendNotes(t, j, "-", "-")
		wantNotes(t, j, want[:len(want)-2]...)

		second.release()
		wantNotes(t, s.hold("alpha").open(), want[:len(want)-2]...)
	})
}

// TestLargeSnapshotAtTheQuota: a snapshot of several transactions needs room beside the old one. The
// journal leaves no chunks while it waits for that. It continues when the quota is raised, and also
// when events make the state smaller.
func TestLargeSnapshotAtTheQuota(t *testing.T) {
	for _, remedy := range []string{"raise", "shrink"} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			s.setJournalLimits(smallTxns)
			first, want := s.hold("alpha"), manyNotes(64)
			j := first.open()
			appendNotes(t, j, want[:63]...)

			limits := smallTxns
			_, used := s.journalKeys()
			limits.StateBytes = uint64(used + 5000)
			s.setJournalLimits(limits)

			appendNotes(t, j, want[63])
			for range 3 {
				wantNotDone(t, j.Append(t.Context(), "more"), kv.ErrQuota, "state_bytes")
				s.wantOneGeneration()
			}

			if remedy == "raise" {
				limits.StateBytes += 3000
				s.setJournalLimits(limits)
			} else {
				appendNotes(t, j, slices.Repeat([]string{"-----"}, 7)...)
				want = want[:29]
			}
			appendNotes(t, j, "more")
			if keys, _ := s.journalKeys(); len(keys) > 25 {
				t.Errorf("%s: keys: %q", remedy, keys)
			}

			first.release()
			wantNotes(t, s.hold("alpha").open(), append(want, "more")...)
		})
	}
}

// TestAppendsThatWaitWhenTheShardIsLost: each fails with ErrNotHeld, also if its context ends with
// the shard, as that of a handler does, and if the write fails with the cause of that context.
func TestAppendsThatWaitWhenTheShardIsLost(t *testing.T) {
	for _, handler := range []bool{true, false} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			held, ctx := s.hold("alpha"), t.Context()
			if handler {
				ctx = held.ctx
			}
			j := held.open()
			appendNotes(t, j, "a")

			held.intercept = func(journal.Txn, func() (kv.TxnResult, error)) (kv.TxnResult, error) {
				<-held.ctx.Done()
				time.Sleep(time.Second)
				return kv.TxnResult{}, outcome.With("commit", "", context.Cause(held.ctx), outcome.NotDone)
			}

			var wg sync.WaitGroup
			for _, note := range []string{"sent", "queued"} {
				wg.Go(func() {
					want := kith.NotDone
					if handler && note == "sent" {
						want = kith.Unknown
					}
					if err := j.Append(ctx, note); !errors.Is(err, kv.ErrNotHeld) || kith.OutcomeOf(err) != want {
						t.Errorf("handler %v, %s: got %v; want ErrNotHeld, %v", handler, note, err, want)
					}
				})
				time.Sleep(time.Second)
			}
			held.release()
			wg.Wait()
		})
	}
}

// TestJournalsShareWritesButNotFailures: one of the journals is deleted, so its condition fails.
func TestJournalsShareWritesButNotFailures(t *testing.T) {
	withService(t, 3, 8, func(t *testing.T, s *service) {
		s.run("alpha", serveTally())
		hitAll := func(want func(index int) int) {
			var wg sync.WaitGroup
			for i := range s.count {
				wg.Go(func() {
					if got, err := shard.Do[int](t.Context(), s.set("alpha").At(i), "", hit{}); got != want(i) {
						t.Errorf("shard %d: got %d and %v, want %d", i, got, err, want(i))
					}
				})
				time.Sleep(time.Microsecond) // all but the first share a write
			}
			wg.Wait()
		}
		hitAll(func(int) int { return 1 })
		hitAll(func(int) int { return 2 })

		revisions := make(map[kv.Revision]bool)
		for e := range s.Node("alpha").KV().All(t.Context(), journal.SetPrefix(setName)) {
			if strings.HasSuffix(e.Key, "events/0000000001") {
				revisions[e.Revision] = true
			}
		}
		if len(revisions) != 2 {
			t.Errorf("the events took %d writes", len(revisions))
		}

		s.commit(kv.OpDeletePrefix(journal.SetPrefix(setName) + "8/5/"))
		hitAll(func(i int) int { return []int{3, 3, 3, 3, 3, 1, 3, 3}[i] })
	})
}
