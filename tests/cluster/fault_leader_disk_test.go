package cluster_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// While a majority of the disks is fast, only writes on the node with the slow one wait for it.
func TestSlowDiskSlowsOnlyItsNode(t *testing.T) {
	long.Test(t)
	const slowSync = 400 * time.Millisecond
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				slow, before := nodeByRole(t, c, role), term(awaitLeader(t, c))
				slowSyncs(c, []string{slow.Name()}, slowSync)
				defer slowSyncs(c, []string{slow.Name()}, 0)

				for i := range 5 {
					for _, n := range otherNodes(c, slow) {
						began, key := time.Now(), fmt.Sprint(n.Name(), i)
						setEphemeral(t, n, key)
						mustGet(t, n, key)
						mustGet(t, slow, key)
						if took := time.Since(began); took > slowSync/4 {
							t.Errorf("a write on %s and two reads took %v", n.Name(), took)
						}
					}
					time.Sleep(slowSync / 3)
				}
				if now := term(awaitLeader(t, c)); now != before {
					t.Errorf("%d elections", now-before)
				}
			})
		})
	}
}

// A leader whose disk hangs hands over before it falls silent, so no write waits for a time-out.
func TestLeaderLeavesHungDisk(t *testing.T) {
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		hung, writer := awaitLeader(t, c), nodeByRole(t, c, "follower")
		c.HangDisk(hung.Name())
		defer c.Heal()

		for range 50 {
			if took := writeLatency(t, writer); took >= kith.DefaultElectionTimeout/2 {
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
			awaitReady(t, c)
			time.Sleep(3 * time.Second) // a node writes no snapshot at its start
			leader, writer := awaitLeader(t, c), nodeByRole(t, c, "follower")
			before := leader.Status().Consensus
			slowSyncs(c, []string{leader.Name()}, time.Second)

			want := make(map[string]string)
			for i := range 20 {
				key := fmt.Sprint("k/", i)
				want[key] = string(randomBytes(1 << 10))
				mustSet(t, writer, key, want[key])
				time.Sleep(10 * time.Millisecond)
			}
			if s := leader.Status().Consensus; s.Syncs != before.Syncs || snapshotBytes > 0 && s.SnapshotIndex <= before.Applied {
				t.Fatalf("the leader is not ahead of its log: %+v", s)
			}

			c.PowerOff(leader.Name())
			for _, n := range c.Nodes() {
				c.PowerOff(n.Name())
			}
			slowSyncs(c, []string{leader.Name()}, 0)
			leader = c.Restart(leader.Name())
			c.Restart(writer.Name())

			mustGet(t, leader, "k/0")
			if got := localKeys(t, leader, "k/"); !maps.Equal(got, want) {
				t.Errorf("the former leader has %d of %d keys", len(got), len(want))
			}
		})
	}
}

// losePowerBehindCommit lets the leader commit while its disk stores nothing. Then the leader loses
// power, and each other node may.
func (m *nemesis) losePowerBehindCommit() {
	nodes := m.c.Nodes()
	i := slices.IndexFunc(nodes, func(n *kith.Node) bool { return n.Status().Consensus.State == "leader" })
	if i < 0 {
		return
	}

	leader := nodes[i].Name()
	m.c.HangDisk(leader)
	time.Sleep(time.Duration(100+m.chance.IntN(1800)) * time.Millisecond)
	m.stop(leader, m.c.PowerOff)
	m.c.Disk(leader).Heal()

	for _, name := range m.names {
		if m.chance.IntN(3) == 0 {
			m.stop(name, m.c.PowerOff)
		}
	}
}
