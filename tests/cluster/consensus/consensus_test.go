package consensus_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

func TestReadsSeeWritesOfOtherNodes(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.CheckCluster(t, c)
		for _, n := range c.Nodes() {
			if s := n.Status(); !s.Healthy() {
				t.Errorf("%s has problems: %q", n.Name(), s.Problems)
			}
		}
	})
}

// In a cluster of two the lower PID is the only voter. Writes need it, and Stale reads do not.
func TestTwoPeers(t *testing.T) {
	kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.MustSet(t, c.Node("bravo"), "k", "both")
		c.Kill("bravo")
		began := time.Now()
		sim.MustSet(t, c.Node("alpha"), "k", "alone")
		if took := time.Since(began); took > time.Second {
			t.Errorf("without the learner a write took %v", took)
		}
		bravo := c.Restart("bravo")
		sim.CheckCluster(t, c)
		if got := sim.MustGet(t, bravo, "k"); got != "alone" {
			t.Errorf("after its restart the learner reads %q", got)
		}

		c.Kill("alpha")
		sim.AwaitProblem(t, c, bravo, "no leader")
		for what, call := range map[string]func(ctx context.Context) error{
			"set": func(ctx context.Context) error { _, err := bravo.KV().Set(ctx, "k", []byte("lost")); return err },
			"get": func(ctx context.Context) error { _, err := bravo.KV().Get(ctx, "k"); return err },
		} {
			sim.CheckError(t, what, call(sim.WithTimeout(t, 2*time.Second)), kith.NotDone, kith.ErrNoQuorum, "alpha")
		}
		if e, err := bravo.KV().Stale().Get(t.Context(), "k"); err != nil || string(e.Value) != "alone" {
			t.Errorf("a Stale read returned %q, %v", e.Value, err)
		}
		c.Restart("alpha")
		sim.CheckCluster(t, c)
		if got := sim.MustGet(t, bravo, "k"); got != "alone" {
			t.Errorf("after the voter's restart the key is %q", got)
		}
	})
}

// Of nine nodes five are voters and four learners, and all of them read and write.
func TestLearners(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 9, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		voters := 0
		for _, m := range c.Nodes()[0].Status().Consensus.Members {
			if m.Voter {
				voters++
			}
		}
		if voters != 5 {
			t.Errorf("%d voters of nine", voters)
		}
		for _, n := range c.Nodes() {
			sim.MustSet(t, n, "by/"+n.Name(), "x")
		}
		for _, n := range c.Nodes() {
			page, err := n.KV().List(t.Context(), "by/")
			if err != nil || len(page.Entries) != 9 {
				t.Errorf("%s reads %d keys: %v", n.Name(), len(page.Entries), err)
			}
		}
	})
}

// After a leader's crash writes go on in a fraction of the election timeout, and no acknowledged write is lost (S15).
func TestLeaderKilled(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for round := range 5 {
			old := sim.AwaitLeader(t, c)
			key := fmt.Sprint("round/", round)
			sim.MustSet(t, old, key, "before")
			left := sim.OtherNodes(c, old)
			began := time.Now()
			c.Kill(old.Name())
			sim.MustSet(t, left[0], key+"/after", "x")
			if took := time.Since(began); took > 300*time.Millisecond {
				t.Errorf("round %d: the next write was acknowledged %v after the kill", round, took)
			}
			if got := sim.MustGet(t, left[1], key); got != "before" {
				t.Errorf("round %d: lost %s: %q", round, key, got)
			}
			c.Restart(old.Name())
			sim.AwaitReady(t, c)
		}
	})
}

// Acknowledged writes survive a power loss on all nodes at once.
func TestPowerLossOnAllNodes(t *testing.T) {
	long.Test(t)
	for seed := range uint64(5) {
		kithtest.Virtual(t, 3, kithtest.Options{Seed: seed}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			want := make(map[string]string)
			for round := range 3 {
				for i, n := range c.Nodes() {
					key := fmt.Sprintf("%d/%d", round, i)
					sim.MustSet(t, n, key, key)
					want[key] = key
				}
				for _, name := range kithtest.Names(3) {
					c.PowerOff(name)
				}
				for _, name := range kithtest.Names(3) {
					c.Restart(name)
				}
				sim.AwaitReady(t, c)
				for _, n := range c.Nodes() {
					for key, value := range want {
						if got := sim.MustGet(t, n, key); got != value {
							t.Fatalf("seed %d: %s: %s is %q, acknowledged was %q", seed, n.Name(), key, got, value)
						}
					}
				}
			}
		})
	}
}

// Without a majority calls end with their context, as not done, and name the missing voters.
func TestWithoutQuorum(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.PowerOff("bravo")
		c.PowerOff("charlie")
		alpha := c.Node("alpha")
		c.Await("alpha to see no leader", func() bool { return alpha.Status().Consensus.Leader == "" })
		for what, call := range map[string]func(ctx context.Context) error{
			"set": func(ctx context.Context) error { _, err := alpha.KV().Set(ctx, "k", nil); return err },
			"get": func(ctx context.Context) error { _, err := alpha.KV().Get(ctx, "k"); return err },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			began := time.Now()
			err := call(ctx)
			cancel()
			if !errors.Is(err, kith.ErrNoQuorum) || !errors.Is(err, context.DeadlineExceeded) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("%s: %v", what, err)
			}
			if !strings.Contains(err.Error(), "bravo") || !strings.Contains(err.Error(), "charlie") {
				t.Errorf("%s does not name the missing voters: %v", what, err)
			}
			if took := time.Since(began); took > 4*time.Second {
				t.Errorf("%s took %v", what, took)
			}
		}
		c.Restart("bravo")
		sim.AwaitReady(t, c)
		sim.MustSet(t, alpha, "k", "back")
	})
}

// A leader that is cut off returns no stale reads while the others elect a successor and write.
func TestNoStaleReadsFromDeposedLeader(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond, Jitter: time.Millisecond}}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		var answered atomic.Int64
		for round := range 20 {
			old := sim.AwaitLeader(t, c)
			left := sim.OtherNodes(c, old)
			sim.MustSet(t, old, "k", fmt.Sprint(round))
			var acknowledged atomic.Uint64 // revision of the newest acknowledged write
			ctx, stop := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			c.Partition([]string{old.Name()})
			wg.Go(func() {
				for ctx.Err() == nil {
					writing, cancel := context.WithTimeout(ctx, 5*time.Second)
					rev, err := left[0].KV().Set(writing, "k", []byte("new"))
					cancel()
					if err == nil {
						acknowledged.Store(uint64(rev))
					}
				}
			})
			for range 4 {
				wg.Go(func() {
					for ctx.Err() == nil {
						floor := acknowledged.Load()
						reading, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
						e, err := old.KV().Get(reading, "k")
						cancel()
						if err == nil && uint64(e.Revision) < floor {
							t.Errorf("round %d: read revision %d after %d was acknowledged", round, e.Revision, floor)
						}
						if err == nil && floor > 0 {
							answered.Add(1)
						}
						time.Sleep(time.Millisecond)
					}
				})
			}
			time.Sleep(2500 * time.Millisecond)
			c.Heal()
			time.Sleep(time.Second)
			stop()
			wg.Wait()
		}
		if answered.Load() == 0 {
			t.Error("the deposed leader answered no read after a write, so nothing was tested")
		}
	})
}
