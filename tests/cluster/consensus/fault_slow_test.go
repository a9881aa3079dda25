package consensus_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// On slow networks and disks reads, sessions and elections work, and take longer in proportion.
func TestNoTimeoutsOnSlowCluster(t *testing.T) {
	long.Test(t)
	for _, slow := range []struct{ roundTrip, sync time.Duration }{
		{300 * time.Millisecond, 0},
		{0, 500 * time.Millisecond},
		{300 * time.Millisecond, 500 * time.Millisecond},
		{120 * time.Millisecond, 110 * time.Millisecond},
	} {
		t.Run(fmt.Sprintf("rtt=%v sync=%v", slow.roundTrip, slow.sync), func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Conditions: memnet.Conditions{Delay: slow.roundTrip / 2}}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				sim.SlowSyncs(c, kithtest.Names(3), slow.sync)
				defer sim.SlowSyncs(c, kithtest.Names(3), 0)
				lost := sim.HoldLocks(t, c)
				writing, stop := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				wg.Go(func() {
					for writing.Err() == nil {
						sim.AwaitLeader(t, c).KV().Set(writing, "k", []byte("v"))
					}
				})
				time.Sleep(5 * time.Second) // for timeouts to adapt
				before := sim.Term(sim.AwaitLeader(t, c))
				limit := 3*slow.roundTrip + 6*slow.sync + 200*time.Millisecond
				for range 10 {
					for _, n := range c.Nodes() {
						for _, m := range n.Members() {
							if m.Unreachable || m.Status != membership.StatusAlive {
								t.Errorf("%s sees %s as %v, unreachable %v: %s", n.Name(), m.Name, m.Status, m.Unreachable, m.Reason)
							}
						}
						began := time.Now()
						_, err := n.KV().Get(sim.WithTimeout(t, 10*time.Second), "k")
						if took := time.Since(began); err != nil || took > limit {
							t.Errorf("a read at %s took %v, want %v at most: %v", n.Name(), took, limit, err)
						}
					}
				}
				if after := sim.Term(sim.AwaitLeader(t, c)); after != before {
					t.Errorf("the leader changed: term %d, then %d", before, after)
				}
				stop()
				wg.Wait()
				if all := lost(); len(all) > 0 {
					t.Errorf("locks were lost: %q", all)
				}
				c.Kill(sim.AwaitLeader(t, c).Name())
				began := time.Now()
				ctx := sim.WithTimeout(t, time.Minute)
				if _, err := c.Nodes()[0].KV().Set(ctx, "k", []byte("after")); err != nil {
					t.Errorf("no write after the leader was killed: %v", err)
				}
				if took, limit := time.Since(began), 5*(slow.roundTrip+2*slow.sync)+time.Second; took > limit {
					t.Errorf("the first write after the leader was killed took %v, want %v at most", took, limit)
				}
			})
		})
	}
}

// After three slow seconds a loaded cluster returns to its former throughput.
func TestThroughputRecoversAfterSlowness(t *testing.T) {
	long.Test(t)
	good := memnet.Conditions{Delay: 20 * time.Millisecond, Bandwidth: 1 << 20}
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: good}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		l := sim.AwaitLeader(t, c)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		var done atomic.Int64
		value := sim.RandomBytes(16 << 10)
		for i := range 50 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if _, err := sim.OtherNodes(c, l)[0].KV().Set(ctx, fmt.Sprintf("k/%03d", i), value); err == nil {
						done.Add(1)
					}
				}
			})
		}
		rate := func(d time.Duration) float64 {
			done.Store(0)
			time.Sleep(d)
			return float64(done.Load()) / d.Seconds()
		}
		time.Sleep(time.Second)
		before := rate(4 * time.Second)
		c.Network().SetDefault(memnet.Conditions{Delay: 150 * time.Millisecond, Bandwidth: 1 << 18})
		time.Sleep(3 * time.Second)
		c.Network().SetDefault(good)
		time.Sleep(5 * time.Second)
		if after := rate(4 * time.Second); after < 0.8*before {
			t.Errorf("%.0f writes/s before the slow seconds, %.0f after them", before, after)
		}
		stop()
		wg.Wait()
	})
}

// Values that saturate the link end neither leadership nor sessions. Sizes and bandwidth are an eighth of 1 MiB
// and 100 Mbit/s.
func TestSaturatedLink(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond, Bandwidth: 12_500_000 / 8}}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lost := sim.HoldLocks(t, c)
		before := sim.Term(sim.AwaitLeader(t, c))
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		var wg sync.WaitGroup
		var written atomic.Int64
		value := sim.RandomBytes(128 << 10)
		for i := range 12 {
			wg.Go(func() {
				for ctx.Err() == nil {
					if _, err := c.Nodes()[i%3].KV().Set(ctx, fmt.Sprintf("k/%d", i), value); err == nil {
						written.Add(1)
					}
				}
			})
		}
		wg.Wait()
		if all := lost(); len(all) > 0 {
			t.Errorf("locks were lost: %q", all)
		}
		if after := sim.Term(sim.AwaitLeader(t, c)); after != before {
			t.Errorf("the leader changed: term %d, then %d", before, after)
		}
		if n := written.Load(); n < 40 {
			t.Errorf("only %d values were written in 10 s", n)
		}
	})
}
