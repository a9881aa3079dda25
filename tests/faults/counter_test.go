package faults_test

import (
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// runAdders adds to the counter through random nodes until ctx ends. The bounds are narrow and vary, so
// that the value is often beyond one. The first addition raises the feature level.
func runAdders(ctx context.Context, counter *check.Counter, c *kithtest.Cluster, names []string, seed uint64) {
	var wg sync.WaitGroup
	defer wg.Wait()

	for i := range uint64(3) {
		chance := rand.New(rand.NewPCG(seed, 1<<32+i))
		wg.Go(func() {
			for wakeup.Sleep(ctx, time.Duration(chance.IntN(400))*time.Millisecond) {
				a := check.Addition{Delta: chance.Int64N(9) - 4, AtLeast: -chance.Int64N(9), AtMost: chance.Int64N(9)}
				if node := sim.RunningNode(c, names[chance.IntN(len(names))]); node != nil {
					ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
					counter.Add(ctx, node.KV(), a)
					cancel()
				}
			}
		})
	}
}

// checkCounter compares the counter with the copy of each node. They must have caught up.
func checkCounter(t *testing.T, counter *check.Counter, c *kithtest.Cluster) {
	t.Helper()
	t.Log(counter.Summary())
	for _, n := range c.Nodes() {
		keys, err := n.KV().Stale().Snapshot(t.Context())
		sim.Must(t, err)
		if err := counter.Check(keys); err != nil {
			t.Errorf("the counter on %s: %v", n.Name(), err)
		}
	}
}
