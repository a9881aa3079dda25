package api_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// TestClientLimitsLoadsAndEndsAQuarantine: shard 4 of a client fails until it is fixed and retried.
func TestClientLimitsLoadsAndEndsAQuarantine(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		agents, stopAgents := sim.NewAgents(t, c, kithtest.Names(2))
		defer stopAgents()
		api := agents.Connect(0)
		defer api.Close()
		time.Sleep(time.Second) // until they listen

		const count, maxLoads, bad = 6, 2, 4
		var loading, loaded atomic.Int32
		var fixed atomic.Bool
		own := func(_ context.Context, s *client.Shard) error {
			if n := loading.Add(1); n > maxLoads {
				t.Errorf("%d shards load at once", n)
			}
			time.Sleep(time.Second)
			loading.Add(-1)

			if s.Index() == bad && !fixed.Load() {
				return errors.New("on purpose")
			}
			loaded.Add(1)
			s.Loaded()
			return nil
		}

		var wg sync.WaitGroup
		defer wg.Wait()
		ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
		defer stop()
		wg.Go(func() { _ = api.RunShards(ctx, "jobs", count, own, client.ShardOptions{MaxLoads: maxLoads}) })

		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			if set, err := api.ShardSet(ctx, "jobs"); err == nil && set.Shards[bad].Quarantine != "" {
				break
			}
		}

		fixed.Store(true)
		retried, err := api.RetryShards(ctx, "jobs", 0, bad)
		time.Sleep(10 * time.Second) // its pause would take a minute
		if !slices.Equal(retried, []int{bad}) || loaded.Load() != count {
			t.Errorf("retried %v with the error %v, and %d shards have loaded", retried, err, loaded.Load())
		}
	})
}
