package api_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// Voters, a learner, an observer and a client share a quota, while the leader dies.
func TestEachSumIsReturnedOnce(t *testing.T) {
	const quota = 600
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		c.Add("learner")
		handle := c.AddObserver("web").Client("client", time.Minute)
		defer handle.Close()
		sim.AwaitReady(t, c)

		leader, stores := sim.AwaitLeader(t, c), []*kv.Store{handle.KV()}
		for _, n := range sim.OtherNodes(c, leader) {
			stores = append(stores, n.KV())
		}

		var returned [quota + 1]atomic.Int32
		var callers sync.WaitGroup
		for i := range 4 * len(stores) {
			callers.Go(func() {
				for {
					r, err := stores[i%len(stores)].Add(sim.WithTimeout(t, time.Minute), "n", 1, kv.AtMost(quota))
					if err != nil {
						if bound, ok := errors.AsType[*kv.BoundError](err); !ok || bound.Value != quota {
							t.Error(err)
						}
						return
					}
					if returned[r.Sum].Add(1); r.Sum == quota/2 {
						c.Kill(leader.Name())
					}
				}
			})
		}

		callers.Wait()
		for sum := 1; sum <= quota; sum++ {
			if n := returned[sum].Load(); n != 1 {
				t.Errorf("%d calls returned the sum %d", n, sum)
			}
		}
	})
}

// The load outlasts a session, and replaces the history three times.
func TestClusterWorksBesideManyAdds(t *testing.T) {
	long.Costly(t)
	const rate, seconds, callers = 10_000, 6, 200
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		c.AddObserver("web")
		sim.AwaitReady(t, c)
		sim.SlowSyncs(c, kithtest.Names(3), time.Millisecond)
		nodes, lost, ctx := c.Nodes(), sim.HoldLocks(t, c), sim.WithTimeout(t, time.Minute)

		sim.NoError(nodes[0].KV().Add(ctx, "hits", 0))
		first := sim.NoError(nodes[0].KV().Set(ctx, "code", nil, kv.TTL((seconds-1)*time.Second)))
		began := time.Now()

		var wg sync.WaitGroup
		for _, n := range nodes {
			wg.Go(func() { watchEachSum(ctx, t, n, first, rate*seconds) })
			wg.Go(func() {
				for change, err := range n.KV().WatchKey(ctx, "code", first) {
					if late := time.Since(began) - (seconds-1)*time.Second; change.Kind != kv.Expired || late.Abs() > time.Second/2 {
						t.Errorf("%s: the quiet key is %v, %v late: %v", n.Name(), change.Kind, late, err)
					}
					return
				}
			})
		}

		for i := range callers {
			wg.Go(func() {
				tick := time.Tick(time.Second * callers / rate)
				for range rate * seconds / callers {
					<-tick
					sim.NoError(nodes[i%len(nodes)].KV().Add(ctx, "hits", 1))
				}
			})
		}

		for i := 0; time.Since(began) < seconds*time.Second; i++ {
			sim.TakesAtMost(t, 100*time.Millisecond, "a lock", func() { sim.MustRelease(t, sim.MustAcquire(t, nodes[i%len(nodes)], "job")) })
			time.Sleep(100 * time.Millisecond)
		}

		wg.Wait()
		if took, lost := time.Since(began), lost(); took > seconds*time.Second*11/10 || len(lost) > 0 {
			t.Errorf("the adds took %v; lost locks: %v", took, lost)
		}
	})
}

// watchEachSum checks that a watch of the key "hits" has the values from 1 to last.
func watchEachSum(ctx context.Context, t *testing.T, n *kith.Node, after kv.Revision, last int) {
	want := 1
	for change, err := range n.KV().WatchKey(ctx, "hits", after) {
		if string(change.Value) != fmt.Sprint(want) {
			t.Errorf("%s: %v %q, %v; want %d", n.Name(), change.Kind, change.Value, err, want)
			return
		}
		if want++; want > last {
			return
		}
	}
	t.Errorf("%s: the watch has ended before the sum %d", n.Name(), want)
}
