package shard_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/transport"
)

var errNoDatabase = errors.New("cannot reach the database")

func failAtOnce(context.Context, *shard.Shard) error { return errNoDatabase }

// failAfterHandle is a function that takes calls, and fails after d.
func failAfterHandle(d time.Duration) function {
	return func(_ context.Context, owned *shard.Shard) error {
		owned.Handle(func(ctx context.Context, _ transport.Message) (transport.Message, error) {
			<-ctx.Done()
			return transport.Message{}, errNoDatabase
		})
		time.Sleep(d)
		return errNoDatabase
	}
}

func hang(ctx context.Context, _ *shard.Shard) error {
	<-ctx.Done()
	return ctx.Err()
}

// until is bad while fixed is false, and then echo.
func until(fixed *atomic.Bool, bad function) function {
	return func(ctx context.Context, owned *shard.Shard) error {
		if fixed.Load() {
			return echo(ctx, owned)
		}
		return bad(ctx, owned)
	}
}

// callAll calls each shard from a node every 250 ms for d, and returns how many calls have failed
// or taken more than a second.
func (s *service) callAll(node string, d time.Duration) int64 {
	var failed atomic.Int64
	var calling sync.WaitGroup
	set, end := s.set(node), time.Now().Add(d)

	for index := range s.count {
		key := s.keyOf(index)
		calling.Go(func() {
			for ; time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				if _, err := set.Call(within(s.t, time.Second), key, nil); err != nil {
					failed.Add(1)
				}
			}
		})
	}

	calling.Wait()
	return failed.Load()
}

func (s *service) worker(node string) shard.Worker {
	s.t.Helper()

	workers := s.status().Workers
	i := slices.IndexFunc(workers, func(w shard.Worker) bool { return w.Node == node })
	if i < 0 {
		s.t.Fatalf("%s is not among %+v", node, workers)
	}
	return workers[i]
}

func (s *service) checkReady(node string) error {
	return s.Node(node).CheckReady(within(s.t, time.Second))
}

func (s *service) wantAllReady() {
	s.t.Helper()
	for _, n := range s.Nodes() {
		if err := s.checkReady(n.Name()); err != nil {
			s.t.Fatalf("%s: %v", n.Name(), err)
		}
	}
}

func TestBadReleaseFailsNoCall(t *testing.T) {
	long.Costly(t)
	for name, c := range map[string]struct {
		bad   function
		grace time.Duration // in which calls may fail
	}{
		"while it loads": {failAtOnce, 0},
		"after Handle":   {failAfterHandle(100 * time.Millisecond), 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, 5, 10, func(t *testing.T, s *service) {
				for _, node := range []string{"alpha", "bravo", "charlie"} {
					s.run(node, echo)
				}
				s.awaitBalanced(3)

				var fixed atomic.Bool
				s.run("delta", until(&fixed, c.bad))
				s.run("echo", until(&fixed, c.bad))
				time.Sleep(c.grace)
				if n := s.callAll("alpha", 20*time.Second); n > 0 {
					t.Errorf("%d calls have failed", n)
				}

				// Each of the two is tried once more. The shard returns, and one more may move for balance.
				before := s.started()
				if time.Sleep(30 * time.Second); s.started()-before > 8 {
					t.Errorf("%d starts within 30 s", s.started()-before)
				}

				if w := s.worker("delta"); !w.Failing || w.Owned > 0 || !strings.Contains(w.Error, errNoDatabase.Error()) {
					t.Errorf("%+v", w)
				}
				if err := s.checkReady("delta"); !errors.Is(err, kith.ErrNotReady) || !strings.Contains(err.Error(), errNoDatabase.Error()) {
					t.Errorf("CheckReady returned %v", err)
				}

				fixed.Store(true)
				s.awaitBalanced(5)
				if err := s.checkReady("delta"); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestFailingPlannerAndOnlyWorker(t *testing.T) {
	withService(t, 2, 8, func(t *testing.T, s *service) {
		s.run("alpha", failAtOnce)
		time.Sleep(5 * time.Second)
		if err := s.checkReady("alpha"); err != nil || !s.worker("alpha").Failing {
			t.Errorf("without a better worker: %+v, error %v", s.worker("alpha"), err)
		}

		s.run("bravo", echo)
		if n := s.callAll("bravo", 3*time.Second); n > 0 {
			t.Errorf("%d calls have failed", n)
		}
		s.Await("alpha to be unready", func() bool { return errors.Is(s.checkReady("alpha"), kith.ErrNotReady) })
	})
}

func TestShardThatFailsEverywhereCountsAgainstNoWorker(t *testing.T) {
	long.Costly(t)
	for _, count := range []int{2, 12} {
		withService(t, 3, count, func(t *testing.T, s *service) {
			var fixed atomic.Bool
			fn := func(ctx context.Context, owned *shard.Shard) error {
				if owned.Index()%3 == 1 && !fixed.Load() {
					return errNoDatabase
				}
				return echo(ctx, owned)
			}
			for _, n := range s.Nodes() {
				s.runOn(n, fn)
			}

			time.Sleep(20 * time.Second)
			before := s.status()
			for range 30 {
				time.Sleep(time.Second)
				for _, w := range s.status().Workers {
					if err := s.checkReady(w.Node); w.Failing || err != nil {
						t.Fatalf("%+v, error %v", w, err)
					}
				}
			}

			for i, now := range s.status().Shards {
				if i%3 == 1 && now.Failed == 0 || i%3 != 1 && (now.Token == 0 || now.Token != before.Shards[i].Token) {
					t.Errorf("%+v has become %+v", before.Shards[i], now)
				}
			}

			fixed.Store(true)
			s.awaitBalanced(3)
		})
	}
}

func TestShardFindsTheWorkerOnWhichItRuns(t *testing.T) {
	withService(t, 4, 8, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		for _, n := range s.Nodes()[1:] {
			s.runOn(n, func(ctx context.Context, owned *shard.Shard) error {
				if owned.Index() < 3 {
					return errNoDatabase
				}
				return echo(ctx, owned)
			})
		}

		if n := s.callAll("alpha", 5*time.Second); n > 0 {
			t.Errorf("%d calls have failed", n)
		}
	})
}

func TestAllWorkersReturnAfterSharedFault(t *testing.T) {
	long.Test(t)
	withService(t, 3, 12, func(t *testing.T, s *service) {
		var fixed atomic.Bool
		for _, n := range s.Nodes() {
			s.runOn(n, until(&fixed, failAtOnce))
		}

		time.Sleep(time.Minute)
		if s.started() > 40*s.count {
			t.Errorf("%d starts within a minute", s.started())
		}

		fixed.Store(true)
		for range 124 {
			time.Sleep(250 * time.Millisecond)
			s.wantAllReady()
		}
		if n := s.callAll("alpha", time.Second); n > 0 {
			t.Errorf("%d calls have failed", n)
		}
		s.awaitBalanced(3)
	})
}

func TestSharedFaultLeavesNodesReady(t *testing.T) {
	withService(t, 3, 6, func(t *testing.T, s *service) {
		down := make(chan struct{})
		fn := func(_ context.Context, owned *shard.Shard) error {
			select {
			case <-down:
				return errNoDatabase
			default:
			}

			select {
			case <-down:
				return errNoDatabase
			case <-owned.Draining():
				return nil
			}
		}
		s.run("alpha", fn)
		s.run("bravo", fn)
		s.awaitBalanced(2)
		time.Sleep(time.Second)

		close(down)
		s.run("charlie", fn)
		time.Sleep(5 * time.Second)
		for _, node := range []string{"alpha", "bravo", "charlie"} {
			if err := s.checkReady(node); err != nil || !s.worker(node).Failing {
				t.Errorf("%+v, error %v", s.worker(node), err)
			}
		}
	})
}

// A shard that left a worker before a shared fault still runs, which says nothing about the worker.
func TestSharedFaultAfterASingleFailure(t *testing.T) {
	withService(t, 3, 9, func(t *testing.T, s *service) {
		var up atomic.Bool
		up.Store(true)
		failures := make(chan struct{})
		warm := time.Now().Add(5 * time.Second) // the first loads take longer than the time between the faults
		s.run("alpha", func(ctx context.Context, owned *shard.Shard) error {
			time.Sleep(time.Until(warm))
			return failOnce(failures, until(&up, failAtOnce))(ctx, owned)
		})
		s.run("bravo", until(&up, failAtOnce))
		s.run("charlie", until(&up, failAtOnce))
		time.Sleep(time.Until(warm))
		s.awaitBalanced(3)
		time.Sleep(time.Second)

		failures <- struct{}{}
		time.Sleep(2 * time.Second)

		up.Store(false)
		close(failures)
		for range 40 {
			time.Sleep(250 * time.Millisecond)
			s.wantAllReady()
		}
	})
}

// A release fails three shards, of which the last then runs nowhere. The others show that it is bad.
func TestBadReleaseIsUnreadyBesideABadShard(t *testing.T) {
	withService(t, 3, 9, func(t *testing.T, s *service) {
		const load = 3 * time.Second
		var poisoned [9]atomic.Bool
		good := func(ctx context.Context, owned *shard.Shard) error {
			if poisoned[owned.Index()].Load() {
				return errNoDatabase
			}
			time.Sleep(load)
			return echo(ctx, owned)
		}
		s.run("alpha", good)
		s.run("bravo", good)
		s.awaitBalanced(2)
		time.Sleep(10 * time.Second)

		var loads atomic.Int64
		s.run("charlie", func(ctx context.Context, owned *shard.Shard) error {
			time.Sleep(load)
			n := loads.Add(1)
			poisoned[owned.Index()].CompareAndSwap(false, n == 3)
			return failAfterHandle(4*time.Second+time.Duration(n)*10*time.Millisecond)(ctx, owned)
		})

		time.Sleep(10 * load)
		if s.checkReady("charlie") == nil {
			t.Errorf("charlie is ready: %+v", s.worker("charlie"))
		}
	})
}

func TestShardThatDoesNotLoadMoves(t *testing.T) {
	long.Test(t)
	withService(t, 3, 12, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		s.awaitBalanced(1)

		var cause atomic.Value
		s.run("bravo", func(ctx context.Context, owned *shard.Shard) error {
			defer func() { cause.Store(context.Cause(ctx)) }()
			return hang(ctx, owned)
		}, shard.LoadTimeout(20*time.Second))
		time.Sleep(time.Second)
		s.run("charlie", echo)

		time.Sleep(25 * time.Second)
		if n := s.callAll("alpha", 5*time.Second); n > 0 || s.worker("charlie").Owned != 6 {
			t.Errorf("%d calls have failed; %+v", n, s.status().Workers)
		}
		if err, _ := cause.Load().(error); !errors.Is(err, shard.ErrLoadTimeout) || !s.worker("bravo").Failing || s.checkReady("bravo") == nil {
			t.Errorf("the cause is %v; %+v", err, s.worker("bravo"))
		}
	})
}

// A function that never calls Handle or Draining may be working.
func TestLateShardStaysWithoutBetterWorker(t *testing.T) {
	withService(t, 2, 1, func(t *testing.T, s *service) {
		s.runAll(hang)
		time.Sleep(25 * time.Second)

		info := s.status().Shards[0]
		if err := s.checkReady(info.Owner); info.Loading < 20*time.Second || info.Age != 0 || s.started() != 1 || err != nil {
			t.Errorf("%d starts, error %v; %+v", s.started(), err, info)
		}
	})
}

// failOnce is fn, but one of its calls fails for each value of failures.
func failOnce(failures <-chan struct{}, fn function) function {
	return func(ctx context.Context, owned *shard.Shard) error {
		result := make(chan error, 1)
		go func() { result <- fn(ctx, owned) }()

		select {
		case <-failures:
			return errNoDatabase
		case err := <-result:
			return err
		}
	}
}

func TestFunctionThatOnlyUsesItsContextRecovers(t *testing.T) {
	withService(t, 1, 4, func(t *testing.T, s *service) {
		failures := make(chan struct{})
		s.run("alpha", failOnce(failures, hang))

		for _, after := range []time.Duration{25 * time.Second, time.Second} {
			failures <- struct{}{}
			time.Sleep(after)
			if err := s.checkReady("alpha"); err != nil || s.worker("alpha").Failing {
				t.Errorf("after %v: %+v, error %v", after, s.worker("alpha"), err)
			}
		}
	})
}

func TestOwnerThatCannotBeCalledLosesItsShards(t *testing.T) {
	long.Test(t)
	for _, c := range []struct{ workers, blocked []string }{
		{[]string{"alpha", "bravo"}, []string{"alpha"}}, // the planner
		{[]string{"alpha", "bravo", "charlie"}, []string{"bravo"}},
		{[]string{"alpha", "bravo", "charlie"}, []string{"alpha", "bravo"}},
	} {
		withService(t, 4, 6, func(t *testing.T, s *service) {
			for _, node := range c.workers {
				s.run(node, echo)
				time.Sleep(10 * time.Millisecond)
			}
			s.awaitBalanced(len(c.workers))

			for _, node := range c.blocked {
				s.BlockMessagePort(node)
			}
			time.Sleep(18 * time.Second)
			if n := s.callAll("delta", 2*time.Second); n > 0 {
				t.Errorf("%d calls have failed: %+v", n, s.status().Workers)
			}
			for _, node := range c.workers {
				if w := s.worker(node); w.Unreachable != slices.Contains(c.blocked, node) {
					t.Errorf("%+v", w)
				}
			}

			s.Heal()
			s.awaitBalanced(len(c.workers))
		})
	}
}

func TestOwnerKeepsItsShardsAfterShortOutage(t *testing.T) {
	long.Test(t)
	for outage := 6 * time.Second; outage <= 8*time.Second; outage += time.Second {
		withService(t, 3, 6, func(t *testing.T, s *service) {
			s.runAll(echo)
			time.Sleep(3 * time.Second)
			s.BlockMessagePort("bravo")
			time.Sleep(outage)
			s.Heal()

			if time.Sleep(10 * time.Second); s.started() != 6 {
				t.Errorf("shards have moved when an outage of %v was over", outage)
			}
		})
	}
}

func TestNothingMovesIfNoOwnerCanBeCalled(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		s.runAll(echo)
		s.BlockMessagePort("alpha")

		if time.Sleep(20 * time.Second); s.started() != 4 {
			t.Errorf("%d starts", s.started())
		}
	})
}

func TestDrainShards(t *testing.T) {
	withService(t, 3, 6, func(t *testing.T, s *service) {
		operator := s.Node("charlie")
		stopAlpha := s.run("alpha", echo)
		s.run("bravo", echo)
		s.awaitBalanced(2)

		drain := func(node string) {
			if err := operator.DrainShards(t.Context(), node); err != nil {
				t.Fatal(err)
			}
		}
		drain("alpha")
		if n := s.callAll("charlie", 2*time.Second); n > 0 || s.worker("bravo").Owned != 6 || !s.worker("alpha").Drained {
			t.Errorf("%d calls have failed; %+v", n, s.status().Workers)
		}

		// It lasts beyond the worker, and the last shards stay where they run.
		stopAlpha()
		s.run("alpha", echo)
		drain("bravo")
		time.Sleep(2 * time.Second)
		if nodes, err := operator.DrainedNodes(); !slices.Equal(nodes, []string{"alpha", "bravo"}) || err != nil || s.started() != 9 || s.running() != 6 {
			t.Errorf("drained: %v, error %v; %d starts, %d shards run", nodes, err, s.started(), s.running())
		}

		if err := operator.UndrainShards(t.Context(), "alpha"); err != nil {
			t.Fatal(err)
		}
		s.Await("alpha to own all", func() bool { return s.worker("alpha").Owned == 6 })

		for _, err := range []error{operator.DrainShards(t.Context(), "alhpa"), operator.UndrainShards(t.Context(), "")} {
			if !errors.Is(err, shard.ErrInvalid) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("got %v", err)
			}
		}
	})
}

// A shard that returns from a failed move must not keep counting as moving.
func TestFailedMoveDoesNotHoldUpOthers(t *testing.T) {
	withService(t, 3, 4, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		s.awaitBalanced(1)

		stop := s.run("bravo", hang, shard.DrainTimeout(100*time.Millisecond))
		s.Await("bravo to get a shard", func() bool { return len(ownedBy(s.status(), "bravo")) == 1 })
		if err := s.Node("alpha").DrainShards(t.Context(), "bravo"); err != nil {
			t.Fatal(err)
		}
		s.Await("it to return", func() bool { return len(ownedBy(s.status(), "alpha")) == 4 })
		stop()

		s.run("charlie", echo)
		if time.Sleep(2 * time.Second); s.worker("charlie").Owned != 2 {
			t.Errorf("%+v", s.status().Workers)
		}
	})
}

func TestReleaseThatHangsHoldsUpOneShard(t *testing.T) {
	long.Costly(t)
	withService(t, 2, 48, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		stop := s.run("alpha", echo)
		s.awaitBalanced(2)
		time.Sleep(time.Second)

		s.run("bravo", hang)
		time.Sleep(25 * time.Second)
		if err := s.checkReady("bravo"); !errors.Is(err, kith.ErrNotReady) {
			t.Errorf("CheckReady returned %v", err)
		}

		time.Sleep(9 * time.Minute)
		if n := s.served(); n != 47 {
			t.Errorf("%d shards are served", n)
		}
		s.Await("the shard to return", func() bool { return s.served() == 48 })

		stop()
		time.Sleep(10 * time.Second)
		if n := s.Node("bravo").ShardStats()[0].Acquired; n != 1 || s.served() != 48 || s.checkReady("bravo") == nil {
			t.Errorf("bravo has started %d shards; %+v", n, s.status().Workers)
		}
	})
}

func TestFailingClientLeavesItsNodeReady(t *testing.T) {
	withService(t, 2, 4, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		client := s.Node("bravo").Client("job", time.Minute)
		defer client.Close()
		s.wg.Go(func() { client.Shards(setName, s.count).Run(t.Context(), failAtOnce) })

		time.Sleep(6 * time.Second)
		if s.wantAllReady(); !s.worker("bravo").Failing {
			t.Errorf("%+v", s.worker("bravo"))
		}
	})
}

func TestDrainWaitsWhileOthersFail(t *testing.T) {
	long.Test(t)
	withService(t, 2, 6, func(t *testing.T, s *service) {
		s.run("alpha", echo)
		s.awaitBalanced(1)
		time.Sleep(time.Second)
		if err := s.Node("alpha").DrainShards(t.Context(), "alpha"); err != nil {
			t.Fatal(err)
		}

		var fixed atomic.Bool
		s.run("bravo", until(&fixed, failAtOnce))
		if n := s.callAll("alpha", 10*time.Second); n > 0 {
			t.Errorf("%d calls have failed", n)
		}

		fixed.Store(true)
		s.Await("the drain to finish", func() bool { return s.worker("bravo").Owned == 6 })
	})
}

// The database is down, but the shards that have loaded do not need it.
func TestRunningShardsStayWhileNoneCanLoad(t *testing.T) {
	long.Test(t)
	withService(t, 3, 24, func(t *testing.T, s *service) {
		var up atomic.Bool
		up.Store(true)
		s.run("alpha", until(&up, failAtOnce))
		s.run("bravo", until(&up, failAtOnce))
		s.awaitBalanced(2)
		time.Sleep(5 * time.Second)

		up.Store(false)
		s.run("charlie", until(&up, failAtOnce))
		time.Sleep(2 * time.Minute)
		if s.wantAllReady(); s.served() < 21 {
			t.Errorf("%d shards are served", s.served())
		}

		up.Store(true)
		s.awaitBalanced(3)
	})
}
