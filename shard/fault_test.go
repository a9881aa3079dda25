package shard_test

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

func TestCountsDiffer(t *testing.T) {
	withService(t, 2, 8, func(t *testing.T, s *service) {
		stop := s.run("alpha", echo)
		s.awaitBalanced(1)

		other := s.Node("bravo").Shards(setName, 16)
		errs := []error{other.Run(t.Context(), echo)}
		for _, index := range []int{1, 12} { // the set has a shard 1, and no shard 12
			key := keyOf(index, 16)
			_, ownerErr := other.Owner(key)
			_, callErr := other.Call(t.Context(), key, nil)
			errs = append(errs, ownerErr, callErr)
		}

		for _, err := range errs {
			counts, _ := errors.AsType[*shard.CountError](err)
			if !errors.Is(err, shard.ErrCount) || *counts != (shard.CountError{Count: 16, Actual: 8, Node: "alpha"}) ||
				kith.OutcomeOf(err) != kith.NotDone || !strings.Contains(err.Error(), "uses 16 shards, but alpha uses 8") {
				t.Errorf("got %v", err)
			}
		}
		if s.awaitBalanced(1); s.started() != 8 {
			t.Errorf("%d starts", s.started())
		}

		// The count can change when all workers have stopped.
		stop()
		s.count = 16
		s.runAll(echo)
	})
}

func TestWorkersWithDifferentCountsNeverRunTogether(t *testing.T) {
	long.Test(t)
	withService(t, 3, 0, func(t *testing.T, s *service) {
		var running [2]atomic.Int64
		var starts atomic.Int64
		ctx := within(t, 15*time.Second)

		var wg sync.WaitGroup
		for i := range 6 {
			set := s.Nodes()[i%3].Shards(setName, 1+i%2)
			wg.Go(func() {
				for ctx.Err() == nil {
					set.Run(within(t, time.Duration(400+170*i)*time.Millisecond), func(_ context.Context, owned *shard.Shard) error {
						starts.Add(1)
						running[i%2].Add(1)
						defer running[i%2].Add(-1)

						if running[1-i%2].Load() > 0 {
							t.Error("shards of both counts run")
						}
						<-owned.Draining()
						return nil
					})
					time.Sleep(time.Duration(300+410*(i%4)) * time.Millisecond)
				}
			})
		}

		if wg.Wait(); starts.Load() < 5 {
			t.Errorf("only %d starts", starts.Load())
		}
	})
}

func TestFailingFunction(t *testing.T) {
	long.Test(t)
	for name, fail := range map[string]func() error{
		"error":  func() error { return errors.New("on purpose") },
		"panic":  func() error { panic("on purpose") },
		"Goexit": func() error { runtime.Goexit(); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, 2, 2, func(t *testing.T, s *service) {
				var fixed atomic.Bool
				s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
					if !fixed.Load() {
						return fail()
					}
					return echo(ctx, owned)
				})
				s.run("bravo", echo)

				for range 10 {
					time.Sleep(time.Second)
					for index := range s.count {
						if reply, err := s.set("alpha").Call(within(t, time.Second), s.keyOf(index), nil); err != nil || reply.Peer != "bravo" {
							t.Fatalf("reply of %q, error %v", reply.Peer, err)
						}
					}
				}
				if failures := s.Node("alpha").ShardStats()[0].Failures; failures < 5 || failures > 9 {
					t.Errorf("%d failures in ten seconds", failures)
				}

				fixed.Store(true)
				s.awaitBalanced(2)
			})
		})
	}
}

// stuck returns a function that ignores both signals until release is called.
func stuck(t *testing.T) (fn function, release func()) {
	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)

	return func(context.Context, *shard.Shard) error {
		<-released
		return nil
	}, release
}

func TestStuckFunctionKeepsItsShard(t *testing.T) {
	withService(t, 2, 2, func(t *testing.T, s *service) {
		fn, release := stuck(t)
		stop := s.run("alpha", fn, shard.DrainTimeout(time.Second))
		s.awaitBalanced(1)

		s.run("bravo", echo)
		time.Sleep(10 * time.Second)

		status := s.status()
		i := slices.IndexFunc(status.Shards, func(i shard.Info) bool { return i.Moving })
		if info := status.Shards[i]; info.Owner != "alpha" || info.Planned != "bravo" || info.Draining < 9*time.Second || s.running() != 1 {
			t.Errorf("%d shards run; %+v", s.running(), info)
		}

		if err := stop(); !errors.Is(err, shard.ErrStuck) || len(ownedBy(s.status(), "alpha")) != 2 {
			t.Errorf("Run returned %v; %+v", err, s.status().Shards)
		}

		release()
		s.awaitBalanced(1)
	})
}

func TestLeaveDoesNotWaitForStuckFunction(t *testing.T) {
	long.Test(t)
	withService(t, 3, 4, func(t *testing.T, s *service) {
		fn, _ := stuck(t)
		s.run("alpha", fn)
		s.run("bravo", echo)
		s.awaitBalanced(2)

		began := time.Now()
		s.Leave("alpha")
		if s.awaitBalanced(1); time.Since(began) > 20*time.Second {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

func TestLeaveEndsWithItsContext(t *testing.T) {
	long.Test(t)
	withService(t, 3, 4, func(t *testing.T, s *service) {
		fn, _ := stuck(t)
		s.run("alpha", fn, shard.DrainTimeout(time.Hour))
		s.run("bravo", echo)
		s.awaitBalanced(2)

		began := time.Now()
		s.Node("alpha").Leave(within(t, time.Second))
		if s.awaitBalanced(1); time.Since(began) > 5*time.Second {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}

func TestFunctionThatWatchesOnlyItsContext(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		var cause error
		stop := s.run("alpha", func(ctx context.Context, _ *shard.Shard) error {
			<-ctx.Done()
			cause = context.Cause(ctx)
			return cause
		})
		s.awaitBalanced(1)

		if err := stop(); err != nil || cause != shard.ErrDrainTimeout || s.Node("alpha").ShardStats()[0].Failures != 0 {
			t.Errorf("Run returned %v, the context ended with %v", err, cause)
		}
	})
}

func TestStuckFunctionIsNotStartedTwice(t *testing.T) {
	long.Test(t)
	withService(t, 3, 2, func(t *testing.T, s *service) {
		fn, release := stuck(t)
		s.run("alpha", fn)
		s.awaitBalanced(1)

		s.Pause("alpha")
		s.run("bravo", echo)
		s.Await("bravo to own all", func() bool { return len(ownedBy(s.status(), "bravo")) == 2 })
		s.Resume("alpha")
		s.Await("alpha to join again", func() bool { return len(s.status().Workers) == 2 })

		time.Sleep(10 * time.Second)
		if n := s.Node("alpha").ShardStats()[0].Acquired; n != 2 || len(ownedBy(s.status(), "bravo")) != 2 {
			t.Errorf("alpha has started %d functions; %+v", n, s.status().Shards)
		}

		release()
		s.awaitBalanced(2)
	})
}

func TestPlannerKilledInMidMove(t *testing.T) {
	long.Test(t)
	withService(t, 4, 48, func(t *testing.T, s *service) {
		slow := func(ctx context.Context, owned *shard.Shard) error {
			defer time.Sleep(200 * time.Millisecond)
			return echo(ctx, owned)
		}
		for _, name := range []string{"alpha", "bravo", "charlie"} {
			s.run(name, slow)
		}
		planner := s.awaitBalanced(3).Workers[0].Node

		s.run("delta", slow)
		s.Await("the first moves", func() bool { return len(ownedBy(s.status(), "delta")) > 0 })
		if !slices.ContainsFunc(s.status().Shards, func(i shard.Info) bool { return i.Moving }) {
			t.Fatal("the rebalance is over")
		}
		s.Kill(planner)

		time.Sleep(100 * time.Millisecond)
		if i := slices.IndexFunc(s.status().Shards, func(i shard.Info) bool { return i.Owner == "" || i.Owner == planner }); i >= 0 {
			t.Errorf("%+v", s.status().Shards[i])
		}
		s.awaitBalanced(3)
	})
}

func TestPausedOwnerCannotWrite(t *testing.T) {
	withService(t, 3, 1, func(t *testing.T, s *service) {
		first := make(chan *shard.Shard, 1)
		var cause error
		s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			first <- owned
			<-owned.Draining()
			cause = context.Cause(ctx)
			return nil
		})
		old := <-first
		s.run("bravo", echo)
		s.awaitBalanced(2)

		s.Pause("alpha")
		s.Await("bravo to own it", func() bool { return s.status().Shards[0].Owner == "bravo" })
		s.Resume("alpha")

		_, err := s.Node("alpha").KV().Set(t.Context(), "late", nil, kv.IfHeld(old))
		if !errors.Is(err, kv.ErrNotHeld) {
			t.Errorf("the late write returned %v", err)
		}

		s.awaitBalanced(2)
		if stats := s.Node("alpha").ShardStats()[0]; stats.Lost != 1 || stats.Owned != 0 || !errors.Is(cause, kith.ErrSessionEnded) {
			t.Errorf("%+v, cause %v", stats, cause)
		}
	})
}

func TestShardsStopWithoutMajority(t *testing.T) {
	long.Test(t)
	withService(t, 3, 6, func(t *testing.T, s *service) {
		stop := s.run("alpha", echo)
		s.run("bravo", echo)
		s.awaitBalanced(2)

		s.Partition([]string{"alpha"}, []string{"bravo"})
		if err := stop(); err != nil {
			t.Errorf("Run returned %v", err)
		}
		s.Await("all shards to stop", func() bool { return s.running() == 0 })

		s.Heal()
		s.awaitBalanced(1)
	})
}

func TestFlappingNodeWaits(t *testing.T) {
	long.Costly(t)
	withService(t, 4, 12, func(t *testing.T, s *service) {
		s.run("bravo", echo)
		s.run("charlie", echo)
		s.awaitBalanced(2)

		for range 8 {
			s.run("alpha", echo)
			time.Sleep(1500 * time.Millisecond)
			s.Kill("alpha")
			s.Restart("alpha")
		}

		// Twice, four shards have moved there and back.
		if moves := s.started() - s.count; moves != 16 {
			t.Errorf("%d moves, want 16", moves)
		}

		s.run("alpha", echo)
		s.awaitBalanced(3)
	})
}

func TestMoreNodesThanShards(t *testing.T) {
	long.Test(t)
	withService(t, 5, 2, func(t *testing.T, s *service) {
		s.runAll(echo)

		s.Kill(s.status().Shards[0].Owner)
		if s.awaitBalanced(4); s.started() != 3 {
			t.Errorf("%d starts, want 3", s.started())
		}
	})
}

func TestNoWorkers(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		set := s.set("bravo")
		_, ownerErr := set.Owner("key")
		_, statusErr := set.Status()
		_, findErr := s.Node("bravo").FindShards(t.Context(), setName)
		_, callErr := set.Call(within(t, time.Second), "key", nil)

		for _, err := range []error{ownerErr, statusErr, findErr, callErr} {
			if !errors.Is(err, shard.ErrNoWorkers) || !errors.Is(err, shard.ErrNoOwner) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("got %v", err)
			}
		}
		if !errors.Is(callErr, context.DeadlineExceeded) {
			t.Errorf("got %v", callErr)
		}

		time.AfterFunc(time.Second, func() { s.run("alpha", echo) })
		if _, err := set.Call(t.Context(), "key", nil); err != nil {
			t.Errorf("the call did not wait for a worker: %v", err)
		}

		time.AfterFunc(time.Second, func() { s.Kill("bravo") })
		if _, err := s.Node("bravo").Shards("other", 4).Call(t.Context(), "key", nil); !errors.Is(err, kith.ErrClosed) {
			t.Errorf("the call did not end with the node: %v", err)
		}
	})
}

func TestWrongCountYieldsToThatOfTheJournals(t *testing.T) {
	withService(t, 2, 2, func(t *testing.T, s *service) {
		fn := func(ctx context.Context, owned *shard.Shard) error {
			j, err := shard.OpenJournal(ctx, owned, func(last *int, n int) { *last = n })
			if err != nil {
				return err
			}
			return j.Append(ctx, 1)
		}
		if err := s.set("alpha").Run(within(t, time.Second), fn); err != nil {
			t.Fatal(err)
		}

		time.AfterFunc(time.Second, func() { s.run("alpha", fn) })
		if err := s.Node("bravo").Shards(setName, 3).Run(within(t, time.Minute), fn); !errors.Is(err, shard.ErrCount) {
			t.Fatalf("with the wrong count, Run returned %v", err)
		}
		s.awaitBalanced(1)
	})
}
