package api_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// The ages of locks and shards count in agreed time. An observer has the leader's time, even without writes.
func TestObserverFollowsLeaderTime(t *testing.T) {
	long.Test(t)
	const fault = 30 * time.Second
	for name, happen := range map[string]func(*testing.T, *kithtest.Cluster){
		"it outlives the majority": func(t *testing.T, c *kithtest.Cluster) {
			restartMajority(t, c, fault)
			c.Heal()
		},
		"it is cut off during an election": func(t *testing.T, c *kithtest.Cluster) {
			c.Partition([]string{"watcher"})
			makeLeader(t, c, "bravo")
			sim.MustSet(t, c.Node("bravo"), "elected", "")
			time.Sleep(fault)
			c.Heal()
		},
		"it is paused during an election": func(t *testing.T, c *kithtest.Cluster) {
			c.Pause("watcher")
			makeLeader(t, c, "bravo")
			sim.MustSet(t, c.Node("bravo"), "elected", "")
			time.Sleep(fault)
			c.Resume("watcher")
		},
	} {
		t.Run(name, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				watcher := c.AddObserver("watcher")
				sim.AwaitReady(t, c)
				makeLeader(t, c, "alpha")
				happen(t, c)
				time.Sleep(10 * time.Second)

				got, want := watcher.Status().Consensus.AgreedTime, sim.AwaitLeader(t, c).Status().Consensus.AgreedTime
				if ahead := time.Duration(int64(got-want)) * time.Millisecond; ahead.Abs() > time.Second {
					t.Errorf("the observer is %v ahead of the leader", ahead)
				}
			})
		})
	}
}
