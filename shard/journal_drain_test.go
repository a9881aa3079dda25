package shard_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// After a crash, an owner only loads the events. Then a release with another rule replaces it in order.
func TestDrainSavesReplayedEvents(t *testing.T) {
	for name, own := range map[string]function{
		"machine": serveMachine(addUpTo(100)),
		"journal": func(ctx context.Context, s *shard.Shard) error {
			_, err := shard.OpenJournal(ctx, s, func(sum *int, n int) { *sum += n })
			return err
		},
	} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			leaveEvents(s, 4, addUpTo(100))
			stop := s.run("alpha", own)
			time.Sleep(time.Minute)
			stop()

			s.run("alpha", serveMachine(addUpTo(1)))
			if got := s.send(1); got != 11 {
				t.Errorf("%s: the sum was 10, and is %d after adding 1", name, got)
			}
			s.wantWarnings()
		})
	}
}

// The cluster has time for only a few snapshots, and only the last shard has a new event.
func TestDrainSavesNewEventsFirst(t *testing.T) {
	const count, last = 16, 15
	withService(t, 1, count, func(t *testing.T, s *service) {
		// start opens all journals, and appends to those from an index on.
		start := func(from int) (owners [count]*heldShard, stop func() error) {
			var opened sync.WaitGroup
			opened.Add(count)
			stop = s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
				defer opened.Done()
				owners[owned.Index()] = &heldShard{Shard: owned, t: t, ctx: ctx}
				if j := owners[owned.Index()].open(); owned.Index() >= from {
					appendNotes(t, j, "a")
				}
				return nil
			})
			opened.Wait()
			return owners, stop
		}

		owners, stop := start(0)
		for _, owner := range owners {
			owner.crashed.Store(true)
		}
		stop()

		owners, stop = start(last)
		disk, order := make(chan struct{}, 1), make(chan int, 10*count)
		for i, owner := range owners {
			owner.intercept = func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
				disk <- struct{}{}
				defer func() { <-disk }()

				order <- i
				time.Sleep(200 * time.Millisecond)
				return send()
			}
		}
		stop()

		if n := len(order); n < 2 || <-order != last {
			t.Errorf("%d writes, want that of the new event and then others", n)
		}
	})
}

func TestDifferingReplayIsANoticeWithoutRehearsals(t *testing.T) {
	for _, how := range []string{"owner", "reshard"} {
		withService(t, 1, 1, func(t *testing.T, s *service) {
			leaveEvents(s, 5, addUpTo(100))

			if how == "owner" {
				s.run("alpha", serveMachine(addUpTo(1)), shard.NoRehearsals())
			} else {
				set := s.Node("alpha").Shards(setName, 2, shard.NoRehearsals())
				split := func(from *int, to func(string) *int) { *to("") = *from }
				if err := shard.Reshard(t.Context(), set, addUpTo(1), split); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Minute)

			checkup := s.Node("alpha").Checkup(t.Context())
			warnings, notices := fmt.Sprint(checkup.Warnings), fmt.Sprint(checkup.Status.Notices)
			if strings.Contains(warnings, "journal") || !strings.Contains(notices, "a replay differs") {
				t.Errorf("%s: got the warnings %s and the notices %s", how, warnings, notices)
			}
		})
	}
}
