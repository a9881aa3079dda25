package shard_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// delayWrites makes each transaction of the shard's journal wait for a second.
func (h *heldShard) delayWrites() {
	h.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
		time.Sleep(time.Second)
		return send()
	}
}

func TestReadDoesNotWaitForWrite(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		held.delayWrites()
		j, err := shard.OpenJournal(t.Context(), held, (*notes).add)
		if err != nil {
			t.Fatal(err)
		}

		var stored notes
		for i := range 80 { // past a snapshot
			note := fmt.Sprint("note number ", i)
			var writer, readers sync.WaitGroup
			writer.Go(func() { appendNotes(t, j, note) })
			synctest.Wait()

			began := time.Now()
			for range 3 {
				readers.Go(func() {
					if got := notesOf(j); !slices.Equal(got, stored) || time.Since(began) > 0 {
						t.Errorf("after %v: got %q, want %q at once", time.Since(began), got, stored)
					}
				})
			}
			readers.Wait()

			writer.Wait()
			stored = append(stored, note)
			wantNotes(t, j, stored...)
		}
	})
}

// TestReadAfterUnknownOutcomeWaitsForWrite: a caller that missed its event would append it again.
func TestReadAfterUnknownOutcomeWaitsForWrite(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		held.delayWrites()
		j := held.open()

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := j.Append(ctx, "a"); kith.OutcomeOf(err) != kith.Unknown {
			t.Fatalf("got %v, want an unknown outcome", err)
		}
		wantNotes(t, j, "a")

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() { appendNotes(t, j, "b") })
		synctest.Wait()
		wantNotes(t, j, "a") // the next write delays no read
	})
}

// TestReadOfHiddenFieldWaitsForWrite: a copy would lack the field.
func TestReadOfHiddenFieldWaitsForWrite(t *testing.T) {
	type state struct {
		Sum   int
		Cache int `json:"-"`
	}

	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		held.delayWrites()
		m := mustOpen(held, func(s *state, n int) bool { s.Sum += n; return true })

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() { mustDo(t, m, 5) })
		synctest.Wait()

		m.Read(func(s *state) {
			if s.Sum != 5 {
				t.Errorf("got %d, want the sum after the write", s.Sum)
			}
		})
	})
}
