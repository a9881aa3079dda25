package consensus_test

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

// Among three voters a call takes one round trip, and a write at a follower two, however many are in
// progress.
func TestCallsOverlap(t *testing.T) {
	long.Test(t)
	for _, roundTrip := range []time.Duration{4 * time.Millisecond, 80 * time.Millisecond} {
		opts := kithtest.Options{Conditions: memnet.Conditions{Delay: roundTrip / 2}}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			leader := sim.AwaitLeader(t, c)
			sim.MustSet(t, leader, "key", "value")
			time.Sleep(time.Second)

			for n, writeTrips := range map[*kith.Node]time.Duration{leader: 1, sim.OtherNodes(c, leader)[0]: 2} {
				check := func(what string, trips time.Duration, call func() error) {
					if took := slowestCall(t, roundTrip/30, call); took > trips*roundTrip+roundTrip/4 {
						t.Errorf("a %s took %v, want about %d round trips of %v", what, took, trips, roundTrip)
					}
				}
				check("read", 1, func() error { _, err := n.KV().Get(t.Context(), "key"); return err })
				check("write", writeTrips, func() error { _, err := n.KV().Set(t.Context(), "key", nil); return err })
			}
		})
	}
}

// The leader answers a node without the others only if the two are a majority (S10).
func TestReadWithLeaderAlone(t *testing.T) {
	for _, size := range []int{3, 4, 5} { // of four nodes, one is a learner
		kithtest.Virtual(t, size, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AddObservers(c, 1)
			for _, reader := range c.Nodes() {
				sim.AwaitReady(t, c)
				leader := sim.AwaitLeader(t, c)
				if reader == leader {
					continue
				}
				sim.MustSet(t, reader, "key", "value")
				votes := slices.ContainsFunc(leader.Status().Consensus.Members, func(m kith.ConsensusMember) bool {
					return m.Name == reader.Name() && m.Voter
				})

				var others []string
				for _, n := range c.Nodes() {
					if n != leader && n != reader {
						others = append(others, n.Name())
					}
				}
				c.Partition([]string{leader.Name(), reader.Name()}, others)
				_, err := reader.KV().Get(sim.WithTimeout(t, 100*time.Millisecond), "key")
				if want := votes && size < 5; (err == nil) != want {
					t.Errorf("%d peers, read at %s: %v; want success: %v", size, reader.Name(), err, want)
				}
				c.Heal()
				time.Sleep(5 * time.Second) // until held streams flow again
			}
		})
	}
}

// A read at a follower does not wait for large entries that follow its index.
func TestFollowerReadsBesideLargeWrites(t *testing.T) {
	long.Test(t)
	const roundTrip = 4 * time.Millisecond
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: roundTrip / 2}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leader := sim.AwaitLeader(t, c)
		sim.MustSet(t, leader, "key", "value")
		followers := sim.OtherNodes(c, leader)
		for _, n := range followers {
			c.Network().LimitWindow(c.Addr(leader.Name()), c.Addr(n.Name()), 64<<10) // eight round trips for each entry
		}
		time.Sleep(time.Second)

		var writers sync.WaitGroup
		defer writers.Wait()
		writing, value := sim.WithTimeout(t, time.Second), sim.RandomBytes(500_000)
		for range 4 {
			writers.Go(func() {
				for writing.Err() == nil {
					if _, err := leader.KV().Set(t.Context(), "large", value); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}

		took := slowestCall(t, time.Second/150, func() error { _, err := followers[0].KV().Get(t.Context(), "key"); return err })
		if took >= 2*roundTrip {
			t.Errorf("a read took %v, want less than two round trips of %v", took, roundTrip)
		}
	})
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
