package shard_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard"
)

// atMost is echo, and fails the test if it runs more than n times at once.
func atMost(t *testing.T, n int64) function {
	var running atomic.Int64
	return func(ctx context.Context, owned *shard.Shard) error {
		defer running.Add(-1)
		if now := running.Add(1); now > n {
			t.Errorf("a worker has %d shards, want at most %d", now, n)
		}
		return echo(ctx, owned)
	}
}

func TestMaxShards(t *testing.T) {
	long.Test(t)
	withService(t, 5, 20, func(t *testing.T, s *service) {
		expect := func(running int) {
			t.Helper()
			time.Sleep(3 * time.Second)

			blocked := s.status().Blocked
			want := fmt.Sprintf("no worker has room for %d shards", s.count-running)
			if s.running() != running || strings.HasPrefix(blocked, want) != (running < s.count) {
				t.Fatalf("%d shards run, want %d; blocked: %q", s.running(), running, blocked)
			}
		}

		for i, n := range s.Nodes()[:4] {
			s.runOn(n, atMost(t, 8), shard.MaxShards(8))
			expect(min(8*(i+1), s.count))
		}

		s.Kill("alpha")
		s.Kill("bravo")
		expect(16)

		s.run("echo", echo)
		expect(20)
	})
}

func TestMinWorkers(t *testing.T) {
	withService(t, 3, 12, func(t *testing.T, s *service) {
		var stops []func() error
		for _, n := range s.Nodes() {
			if blocked := s.status().Blocked; s.started() > 0 || stops != nil && !strings.Contains(blocked, "starts with 3 workers") {
				t.Fatalf("%d starts; blocked: %q", s.started(), blocked)
			}
			stops = append(stops, s.runOn(n, echo, shard.MinWorkers(3)))
			time.Sleep(3 * time.Second)
		}
		if status := s.awaitBalanced(3); s.started() != s.count || status.Blocked != "" {
			t.Errorf("%d starts; blocked: %q", s.started(), status.Blocked)
		}

		stops[0]()
		stops[1]()
		s.awaitBalanced(1)
	})
}

func TestMinWorkersBesideADrain(t *testing.T) {
	withService(t, 3, 12, func(t *testing.T, s *service) {
		if err := s.Node("alpha").DrainShards(t.Context(), "charlie"); err != nil {
			t.Fatal(err)
		}
		for _, n := range s.Nodes() {
			s.runOn(n, echo, shard.MinWorkers(3))
		}
		s.Await("all shards start", func() bool { return s.started() >= s.count })
	})
}

// After a loss of power, the first worker returns while the old plan is still there.
func TestMinWorkersAfterOutage(t *testing.T) {
	withService(t, 3, 12, func(t *testing.T, s *service) {
		for _, name := range []string{"web-1", "web-2"} {
			s.runOn(s.AddObserver(name), echo, shard.MinWorkers(2))
		}
		s.awaitBalanced(2)

		s.Pause("web-1")
		s.Pause("web-2")
		s.run("alpha", echo, shard.MinWorkers(2))
		time.Sleep(20 * time.Second)
		if n := s.Node("alpha").ShardStats()[0].Acquired; n > 0 {
			t.Errorf("alpha has started %d shards alone", n)
		}

		s.Resume("web-1")
		s.Resume("web-2")
		s.awaitBalanced(3)
	})
}

func TestSmallSetsSpread(t *testing.T) {
	long.Test(t)
	for _, apart := range []time.Duration{10 * time.Millisecond, 2 * time.Second} {
		withService(t, 3, 1, func(t *testing.T, s *service) {
			for _, n := range s.Nodes() {
				for i := range 30 {
					s.wg.Go(func() { n.Shards(fmt.Sprint("job-", i), 1).Run(t.Context(), echo) })
				}
				time.Sleep(apart)
			}
			time.Sleep(2 * time.Second)

			for _, n := range s.Nodes() {
				owned := 0
				for _, stats := range n.ShardStats() {
					owned += stats.Owned
				}
				if owned < 5 || owned > 15 {
					t.Errorf("with starts %v apart, %s has %d of 30 sets", apart, n.Name(), owned)
				}
			}
		})
	}
}

func (s *service) setLimits(limits kith.Limits) {
	if err := s.Node("alpha").SetLimits(s.t.Context(), limits); err != nil {
		s.t.Fatal(err)
	}
}

func TestSetMustFitTheQuota(t *testing.T) {
	long.Test(t)
	withService(t, 1, 1500, func(t *testing.T, s *service) {
		s.setLimits(kith.Limits{StateBytes: 8 << 20})

		err := s.set("alpha").Run(t.Context(), echo)
		advice := regexp.MustCompile(`kith limits state_bytes=(\d+)MiB`).FindStringSubmatch(fmt.Sprint(err))
		if !errors.Is(err, kv.ErrQuota) || kith.OutcomeOf(err) != kith.NotDone || advice == nil {
			t.Fatalf("Run returned %v", err)
		}

		// Of two sets that start together and fit only alone, one is refused.
		results := make(chan error, 2)
		ctx, stop := context.WithCancel(t.Context())
		for _, name := range []string{"a", "b"} {
			go func() { results <- s.Node("alpha").Shards(name, 600).Run(ctx, echo) }()
		}
		time.Sleep(2 * time.Second)
		stop()
		if first, second := <-results, <-results; !errors.Is(first, kv.ErrQuota) || second != nil {
			t.Errorf("Run returned %v and %v", first, second)
		}

		mebibytes, _ := strconv.ParseUint(advice[1], 10, 64)
		s.setLimits(kith.Limits{StateBytes: mebibytes << 20})
		s.run("alpha", echo)
		s.run("alpha", echo)
		s.awaitBalanced(2)
	})
}

func TestSuccessorsYieldTheQuota(t *testing.T) {
	long.Test(t)
	withService(t, 2, 1300, func(t *testing.T, s *service) {
		s.runAll(echo)
		s.setLimits(kith.Limits{StateBytes: 8 << 20})
		time.Sleep(5 * time.Second)

		client := s.Node("alpha").Client("new", time.Minute)
		defer client.Close()
		if _, err := client.Lock("other").Acquire(within(t, time.Second)); err != nil || s.started() != s.count {
			t.Errorf("%d starts; a new session and its lock: %v", s.started(), err)
		}

		s.run("bravo", echo)
		s.Await("a third worker to get its share", func() bool {
			workers := s.status().Workers
			return len(workers) == 3 && workers[2].Owned >= s.count/3 && s.running() == s.count
		})
	})
}

func TestPlanThatNoLongerFitsIsReported(t *testing.T) {
	withService(t, 2, 300, func(t *testing.T, s *service) {
		stop := s.run("alpha", echo)
		time.Sleep(10 * time.Millisecond)
		s.run("bravo", echo)
		time.Sleep(10 * time.Millisecond)
		s.setLimits(kith.Limits{ValueBytes: 1 << 10})

		time.Sleep(5 * time.Second)
		if blocked := s.status().Blocked; !strings.Contains(blocked, "kith limits value_bytes=") {
			t.Errorf("blocked: %q", blocked)
		}

		s.setLimits(kith.Limits{ValueBytes: 1 << 20})
		if blocked := s.awaitBalanced(2).Blocked; blocked != "" {
			t.Errorf("blocked: %q", blocked)
		}
		stop()
	})
}

func TestFailuresAreReportedWithinASmallLimit(t *testing.T) {
	withService(t, 1, 32, func(t *testing.T, s *service) {
		s.setLimits(kith.Limits{ValueBytes: 1 << 10})
		s.run("alpha", echo)
		s.run("alpha", func(context.Context, *shard.Shard) error { return errors.New(strings.Repeat("long ", 200)) })

		time.Sleep(5 * time.Second)
		if workers := s.status().Workers; workers[0].Failing == workers[1].Failing || s.served() < s.count-1 {
			t.Errorf("%d shards are served; %+v", s.served(), workers)
		}
	})
}

func TestNodeForgetsSetsThatHaveEnded(t *testing.T) {
	withService(t, 1, 1, func(t *testing.T, s *service) {
		node := s.Node("alpha")
		for i := range 30 {
			if err := node.Shards(fmt.Sprint("job-", i), 1).Run(within(t, 400*time.Millisecond), echo); err != nil {
				t.Fatal(err)
			}
		}
		s.run("alpha", echo)

		if n := len(node.ShardStats()); n > 17 {
			t.Errorf("the node remembers %d sets", n)
		}
		time.Sleep(time.Minute)
		if stats := node.ShardStats(); len(stats) != 1 || stats[0].Name != setName {
			t.Errorf("a minute later it remembers %+v", stats)
		}
	})
}

func TestMinWorkersDoesNotStopASetThatHasRun(t *testing.T) {
	long.Test(t)
	withService(t, 3, 6, func(t *testing.T, s *service) {
		s.runAll(echo, shard.MinWorkers(3))
		s.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
		time.Sleep(10 * time.Second)

		s.Kill("alpha")
		s.Heal()
		s.awaitBalanced(2)
	})
}
