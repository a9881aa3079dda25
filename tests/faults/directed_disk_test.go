package faults_test

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// While a majority of the disks is fast, only writes on the node with the slow one wait for it.
func TestSlowDiskSlowsOnlyItsNode(t *testing.T) {
	long.Test(t)
	const slowSync = 400 * time.Millisecond
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				slow, before := sim.NodeByRole(t, c, role), sim.Term(sim.AwaitLeader(t, c))
				sim.SlowSyncs(c, []string{slow.Name()}, slowSync)
				defer sim.SlowSyncs(c, []string{slow.Name()}, 0)

				for i := range 5 {
					for _, n := range sim.OtherNodes(c, slow) {
						began, key := time.Now(), fmt.Sprint(n.Name(), i)
						sim.SetEphemeral(t, n, key)
						sim.MustGet(t, n, key)
						sim.MustGet(t, slow, key)
						if took := time.Since(began); took > slowSync/4 {
							t.Errorf("a write on %s and two reads took %v", n.Name(), took)
						}
					}
					time.Sleep(slowSync / 3)
				}
				if now := sim.Term(sim.AwaitLeader(t, c)); now != before {
					t.Errorf("%d elections", now-before)
				}
			})
		})
	}
}

// A leader whose disk hangs hands over before it falls silent, so no write waits for a time-out.
func TestLeaderLeavesHungDisk(t *testing.T) {
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		hung, writer := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		c.HangDisk(hung.Name())
		defer c.Heal()

		for range 50 {
			if took := sim.WriteLatency(t, writer); took >= kith.DefaultElectionTimeout/2 {
				t.Errorf("a write took %v", took)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if writer.Status().Consensus.Leader == hung.Name() {
			t.Error("it still leads")
		}
	})
}

// Writes that the leader has committed without its own log survive a power loss of all nodes, also
// if its snapshot is ahead of that log.
func TestPowerLossAheadOfLeadersLog(t *testing.T) {
	for _, snapshotBytes := range []int64{0, 4 << 10} {
		kithtest.Virtual(t, 3, kithtest.Options{SnapshotBytes: snapshotBytes}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			time.Sleep(3 * time.Second) // a node writes no snapshot at its start
			leader, writer := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
			before := leader.Status().Consensus
			sim.SlowSyncs(c, []string{leader.Name()}, time.Second)

			want := make(map[string]string)
			for i := range 20 {
				key := fmt.Sprint("k/", i)
				want[key] = string(sim.RandomBytes(1 << 10))
				sim.MustSet(t, writer, key, want[key])
				time.Sleep(10 * time.Millisecond)
			}
			if s := leader.Status().Consensus; s.Syncs != before.Syncs || snapshotBytes > 0 && s.SnapshotIndex <= before.Applied {
				t.Fatalf("the leader is not ahead of its log: %+v", s)
			}

			c.PowerOff(leader.Name())
			for _, n := range c.Nodes() {
				c.PowerOff(n.Name())
			}
			sim.SlowSyncs(c, []string{leader.Name()}, 0)
			leader = c.Restart(leader.Name())
			c.Restart(writer.Name())

			sim.MustGet(t, leader, "k/0")
			if got := sim.LocalKeys(t, leader, "k/"); !maps.Equal(got, want) {
				t.Errorf("the former leader has %d of %d keys", len(got), len(want))
			}
		})
	}
}
