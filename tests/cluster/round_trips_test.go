package cluster_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// A call takes one round trip at the leader and two at a follower, however many are in progress.
func TestCallsOverlap(t *testing.T) {
	long.Test(t)
	for _, roundTrip := range []time.Duration{4 * time.Millisecond, 80 * time.Millisecond} {
		opts := kithtest.Options{Conditions: memnet.Conditions{Delay: roundTrip / 2}}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			leader := sim.AwaitLeader(t, c)
			sim.MustSet(t, leader, "key", "value")
			time.Sleep(time.Second)

			for n, trips := range map[*kith.Node]time.Duration{leader: 1, sim.OtherNodes(c, leader)[0]: 2} {
				check := func(what string, call func() error) {
					if took := slowestCall(t, roundTrip/30, call); took > trips*roundTrip+roundTrip/4 {
						t.Errorf("a %s took %v, want about %d round trips of %v", what, took, trips, roundTrip)
					}
				}
				check("read", func() error { _, err := n.KV().Get(t.Context(), "key"); return err })
				check("write", func() error { _, err := n.KV().Set(t.Context(), "key", nil); return err })
			}
		})
	}
}

// slowestCall starts 150 calls, one in each interval, and returns the longest duration.
func slowestCall(t *testing.T, interval time.Duration, call func() error) time.Duration {
	var calls sync.WaitGroup
	took := make([]time.Duration, 150)
	for i := range took {
		calls.Go(func() {
			began := time.Now()
			if err := call(); err != nil {
				t.Error(err)
			}
			took[i] = time.Since(began)
		})
		time.Sleep(interval)
	}
	calls.Wait()
	return slices.Max(took)
}
