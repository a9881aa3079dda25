package api_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// All nodes restart together, and nothing else is written. A run loses at most 10 s, or an eighth of its time.
func TestTTLAcrossRestarts(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		nodes    int
		ttl, run time.Duration
		crash    bool
	}{
		{1, 10 * time.Minute, 2 * time.Minute, true},
		{1, 20 * time.Minute, 100 * time.Second, false},
		{3, 5 * time.Minute, 35 * time.Second, true},
	} {
		t.Run(fmt.Sprint(tt.nodes, " nodes, every ", tt.run), func(t *testing.T) {
			kithtest.Virtual(t, tt.nodes, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				sim.NoError(c.Node("alpha").KV().Set(t.Context(), "key", nil, kv.TTL(tt.ttl)))
				began := time.Now()

				stop := c.Leave
				if tt.crash {
					stop = c.Kill
				}
				for counted := time.Duration(0); counted <= tt.ttl; counted += tt.run - max(10*time.Second, tt.run/8) {
					time.Sleep(tt.run)
					if !sim.KeyExists(t, c.Node("alpha"), "key") {
						break
					}
					for _, name := range kithtest.Names(tt.nodes) {
						stop(name)
					}
					for _, name := range kithtest.Names(tt.nodes) {
						c.Restart(name)
					}
					sim.AwaitReady(t, c)
				}

				if exists := sim.KeyExists(t, c.Node("alpha"), "key"); exists || time.Since(began) < tt.ttl {
					t.Errorf("%v after the write, the key exists: %t", time.Since(began), exists)
				}
			})
		})
	}
}

// Each run is too short for the leader to record the time by itself. It stops last, without a majority.
func TestTTLInShortRuns(t *testing.T) {
	long.Test(t)
	for _, size := range []int{1, 3} {
		sim.WithVoters(t, size, func(t *testing.T, c *kithtest.Cluster) {
			sim.NoError(c.Node("alpha").KV().Set(t.Context(), "key", nil, kv.TTL(20*time.Second)))
			for range 6 {
				time.Sleep(4 * time.Second)
				leader := sim.AwaitLeader(t, c)
				for _, n := range append(sim.OtherNodes(c, leader), leader) {
					c.Leave(n.Name())
				}
				for _, name := range kithtest.Names(size) {
					c.Restart(name)
				}
				sim.AwaitReady(t, c)
			}

			if sim.KeyExists(t, c.Node("alpha"), "key") {
				t.Errorf("%d nodes have run for longer than the TTL, and the key exists", size)
			}
		})
	}
}

func TestIdleClusterWithoutTTLWritesNothing(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		node := c.Node("alpha")
		sim.NoError(node.KV().Set(t.Context(), "permanent", nil))
		sim.NoError(node.KV().Set(t.Context(), "expired", nil, kv.TTL(time.Second)))
		time.Sleep(5 * time.Second)

		before := node.Status().Consensus.Applied
		time.Sleep(2 * time.Minute)
		if entries := node.Status().Consensus.Applied - before; entries > 0 {
			t.Errorf("the log has gained %d entries", entries)
		}
	})
}
