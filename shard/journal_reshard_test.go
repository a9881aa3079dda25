package shard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func (t *tally) split(to func(key string) *tally) {
	for key, n := range *t {
		(*to(key))[key] = n
	}
}

func reshard(t *testing.T, set shard.Journals) error {
	return shard.Reshard(t.Context(), set, (*tally).add, (*tally).split)
}

// visitKeys runs a worker, and hits 20 keys for the n-th time. It also repeats their first requests.
func (s *service) visitKeys(n int) {
	s.t.Helper()
	defer s.run("alpha", serveTally())()

	for i := range 20 {
		key := fmt.Sprint("key-", i)
		wantHit(s.t, s.set("alpha"), key, n, shard.RequestID(fmt.Sprint(key, "/", n)))
		wantHit(s.t, s.set("alpha"), key, 1, shard.RequestID(key+"/1"))
	}
}

// wantOnlyCount checks that no key of another count is left.
func (s *service) wantOnlyCount() {
	s.t.Helper()

	keys, _ := s.journalKeys()
	for _, key := range keys {
		if !strings.HasPrefix(key, fmt.Sprint(journal.SetPrefix(setName), s.count, "/")) {
			s.t.Fatalf("with %d shards there is the key %q", s.count, key)
		}
	}
}

func TestReshardOnAllReplicas(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		for round, count := range []int{4, 10, 3, 3, 1} {
			s.count = count

			var wg sync.WaitGroup
			for _, n := range s.Nodes() {
				wg.Go(func() {
					if err := reshard(t, s.set(n.Name())); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()

			s.wantOnlyCount()
			s.visitKeys(round + 1)
		}
	})
}

// faultyJournals are shard.Journals whose parts a test replaces.
type faultyJournals journal.Admin

func (f faultyJournals) JournalAdmin() journal.Admin { return journal.Admin(f) }

// intercepted returns the journals of a set with a heldShard.intercept, which does not get the
// writes of the former copy.
func intercepted(t *testing.T, set *shard.Set, intercept func(journal.Txn, func() (kv.TxnResult, error)) (kv.TxnResult, error)) faultyJournals {
	filter := func(txn journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
		if last := txn.Ops[len(txn.Ops)-1]; last.Kind == journal.OpSet && strings.HasPrefix(last.Key, state.FormerPrefix) {
			return send()
		}
		return intercept(txn, send)
	}
	return interceptedAll(t, set, filter)
}

// TestCrashInAReshard: after each crash the old count continues, and the new one cannot begin.
func TestCrashInAReshard(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		next := s.Node("alpha").Shards(setName, 3)

		round := 1
		for ; ; round++ {
			s.visitKeys(round)
			err := reshard(t, intercepted(t, next, failAfter(round)))
			if err == nil {
				break
			}
			if !errors.Is(err, errNoReply) {
				t.Fatal(err)
			}

			_ = next.Run(within(t, time.Second), func(ctx context.Context, owned *shard.Shard) error {
				if err := serveTally()(ctx, owned); !errors.Is(err, shard.ErrCount) {
					t.Errorf("a worker of the new count: %v", err)
				}
				return nil
			})
		}

		if s.count = 3; round < 4 {
			t.Errorf("it took only %d transactions", round)
		}
		s.wantOnlyCount()
		s.visitKeys(round + 1)
	})
}

// TestReshardThatLosesItsLock: one call has seen unfinished journals, and another finishes them.
func TestReshardThatLosesItsLock(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		s.visitKeys(1)
		s.count = 3
		next := s.set("alpha")
		wantNotDone(t, reshard(t, intercepted(t, next, failAfter(2))), errNoReply, "")

		paused := faultyJournals(next.JournalAdmin())
		paused.Lock = func(context.Context, string) (func(), error) { return func() {}, nil }
		paused.StopWorkers = func(ctx context.Context) (kv.Holder, func(), error) {
			if err := reshard(t, next); err != nil {
				return nil, nil, err
			}
			return next.JournalAdmin().StopWorkers(ctx)
		}
		if err := reshard(t, paused); err != nil {
			t.Fatal(err)
		}
		s.visitKeys(2)
	})
}

// TestReshardWithALateTransaction: a part of the new journals arrives after the cleanup.
func TestReshardWithALateTransaction(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		s.setJournalLimits(smallTxns)
		s.visitKeys(1)
		s.count = 3

		var late func() (kv.TxnResult, error)
		sent := 0
		delayThird := func(_ journal.Txn, send func() (kv.TxnResult, error)) (kv.TxnResult, error) {
			if sent++; sent == 3 {
				late = send
				return kv.TxnResult{}, errNoReply
			}
			if late != nil {
				defer late()
			}
			return send()
		}
		wantNotDone(t, reshard(t, intercepted(t, s.set("alpha"), delayThird)), errNoReply, "")

		if err := reshard(t, s.set("alpha")); err != nil {
			t.Fatal(err)
		}
		s.wantOnlyCount()
		s.visitKeys(2)
	})
}

func TestReshardThatFailsChangesNothing(t *testing.T) {
	withService(t, 1, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		next := s.Node("alpha").Shards(setName, 16)

		held := s.hold("alpha")
		wantNotDone(t, reshard(t, next), shard.ErrInvalid, "the set has workers")
		if err := reshard(t, s.set("alpha")); err != nil {
			t.Errorf("with the count of the workers: %v", err)
		}
		held.release()

		err := shard.Reshard(t.Context(), next, (*tally).add, func(*tally, func(string) *tally) {
			_ = s.set("alpha").Run(within(t, 5*time.Second), func(context.Context, *shard.Shard) error {
				t.Error("a worker has started during the conversion")
				return nil
			})
			panic("on purpose")
		})
		wantNotDone(t, err, shard.ErrInvalid, "split shard 0: panic")

		_, used := s.journalKeys()
		s.setJournalLimits(kith.Limits{TxnOps: 5, StateBytes: uint64(used + 2000)})
		wantNotDone(t, reshard(t, next), kv.ErrQuota, "state_bytes")
		s.setJournalLimits(kith.Limits{StateBytes: 1 << 20})

		s.wantOnlyCount()
		s.visitKeys(2)
	})
}

func TestReshardKeepsRequestsWithoutAKey(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		m := held.openTally()
		wantResult(t, m, "a", 1)
		wantResult(t, m, "b", 2)
		held.release()

		s.reshardWith(3, (*tally).split)
		s.run("alpha", serveTally())
		for i := range s.count {
			wantHit(t, s.set("alpha").At(i), "new", 2, shard.RequestID("b"))
		}
	})
}

// TestReshardAfterAFullStop: the workers stay in their group until their sessions have expired.
func TestReshardAfterAFullStop(t *testing.T) {
	withService(t, 3, 2, func(t *testing.T, s *service) {
		s.visitKeys(1)
		s.runAll(serveTally())
		for _, n := range s.Nodes() {
			s.PowerOff(n.Name())
		}
		s.Restart("alpha")
		s.Restart("bravo")

		s.count = 5
		if err := reshard(t, s.set("alpha")); err != nil {
			t.Fatal(err)
		}
		s.visitKeys(2)
	})
}

// TestAllowedLossHidesNoOther: split drops a struct and some users on purpose, and forgets a field.
func TestAllowedLossHidesNoOther(t *testing.T) {
	type user struct{ Visits, Points int }
	type shop struct {
		Users map[string]user
		Old   struct{ A, B int }
	}
	visit := func(s *shop, name string) int {
		if s.Users == nil {
			s.Users = map[string]user{}
		}
		s.Users[name], s.Old.A, s.Old.B = user{1, 1}, 1, 1
		return 0
	}
	split := func(from *shop, to func(string) *shop) {
		to("ann").Users = map[string]user{"ann": {Visits: from.Users["ann"].Visits}}
	}

	withService(t, 1, 1, func(t *testing.T, s *service) {
		held := s.hold("alpha")
		m := mustOpen(held, visit)
		mustDo(t, m, "ann")
		mustDo(t, m, "bob")
		held.release()

		next, intended := s.Node("alpha").Shards(setName, 2), shard.AllowLoss("state.Old", "state.Users")
		err := shard.Reshard(t.Context(), next, visit, split, intended)
		wantNotDone(t, err, shard.ErrInvalid, `shard.AllowLoss("state.Users[].Points")`)
		if err := shard.Reshard(t.Context(), next, visit, split, intended, shard.AllowLoss("state.Users[].Points")); err != nil {
			t.Error(err)
		}
	})
}
