package faults_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// A follower needs two round trips to learn of a renewal through another node. That is a large part
// of this TTL, so it must ask again before it has the last answer.
func TestFarHandleFollowsRenewalsElsewhere(t *testing.T) {
	long.Test(t)
	const ttl = 2 * time.Second
	withSlowVoters(t, sim.FarDelay, 0, func(t *testing.T, c *kithtest.Cluster) {
		renewer, holder := sim.AwaitLeader(t, c).Client("far", ttl), sim.NodeByRole(t, c, "follower").Client("far", ttl)
		defer renewer.Close()
		defer holder.Close()

		var wg sync.WaitGroup
		defer wg.Wait()
		ctx := sim.WithTimeout(t, 15*ttl)
		wg.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(ttl / 3) {
				wg.Go(func() { _, _, _ = renewer.Renew(ctx) }) // a failure costs the lock
			}
		})

		held, err := holder.Lock("job").Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		if err := context.Cause(held.Context()); err != nil {
			t.Errorf("the handle has lost its lock: %v", err)
		}
	})
}
