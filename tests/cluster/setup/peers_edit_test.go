package setup_test

import (
	"cmp"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// withOwnList runs fn with three nodes, and a fourth peer that is not listed and does not run. *own
// names the peers in the list with which alpha starts.
func withOwnList(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster, own *[]string)) {
	t.Helper()
	own := kithtest.Names(3)
	opts := kithtest.Options{Conditions: sim.LAN, SnapshotBytes: 64 << 10, Patience: time.Minute, Absent: []string{"delta"}}
	opts.Configure = func(name string, cfg *kith.Config) {
		if name == "alpha" {
			cfg.Peers = sim.Sublist(cfg.Peers, own...)
		} else {
			cfg.Peers = sim.Sublist(cfg.Peers, kithtest.Names(3)...)
		}
	}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.CheckCluster(t, c)
		time.Sleep(time.Second)
		fn(t, c, &own)
	})
}

func removePeer(t *testing.T, n *kith.Node, name string) {
	t.Helper()
	sim.Must(t, n.EditPeers(t.Context(), func(l *peers.Peers) error { return l.Remove(name) }))
}

// The first list of a cluster is agreed a moment after its first leader. An edit waits for that.
func TestEditRightAfterFirstStart(t *testing.T) {
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: 20 * time.Millisecond}}
	for _, name := range kithtest.Names(3) {
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			removePeer(t, c.Node(name), "charlie")
		})
	}
}

// An edit of a stopped node applies, although the list in its snapshot has that edit already.
func TestEditAppliesAtStart(t *testing.T) {
	withOwnList(t, func(t *testing.T, c *kithtest.Cluster, _ *[]string) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		sim.WriteUntilSnapshot(t, alpha)
		sim.Must(t, alpha.SetPeers(t.Context(), c.Peers()))
		c.Await("delta to be added", func() bool { return sim.IsListed(bravo, "delta") })

		c.PowerOff("alpha")
		c.Restart("alpha")
		c.Await("delta to be removed", func() bool { return !sim.IsListed(bravo, "delta") })
	})
}

// A node is killed before it learns that its edit has applied, and the edit is undone meanwhile.
func TestUndoneEditIsNotReplayed(t *testing.T) {
	long.Test(t)
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot=", snapshot), func(t *testing.T) {
			withOwnList(t, func(t *testing.T, c *kithtest.Cluster, own *[]string) {
				bravo := c.Node("bravo")
				sim.Must(t, bravo.TransferLeader(t.Context(), "bravo"))
				time.Sleep(time.Second)
				c.Cut("bravo", "alpha")
				*own = kithtest.Names(4)
				sim.Must(t, c.Node("alpha").SetPeers(t.Context(), c.Peers()))
				c.Await("delta to be added", func() bool { return sim.IsListed(bravo, "delta") })
				c.Kill("alpha")
				c.Heal()

				removePeer(t, bravo, "delta")
				if snapshot {
					sim.WriteUntilSnapshot(t, bravo)
				}
				for range 2 {
					sim.StartReady(t, c, "alpha")
					time.Sleep(30 * time.Second)
					if sim.IsListed(bravo, "delta") {
						t.Fatal("the edit was applied twice")
					}
					c.Kill("alpha")
				}
			})
		})
	}
}

// A stopped node gets the same edit as another one, and starts after it was undone. It reports the
// edit, and applies it if it is repeated.
func TestUndoneEditOfAnotherNode(t *testing.T) {
	long.Test(t)
	t.Run("from the log", func(t *testing.T) { testUndoneEditOfAnotherNode(t, false) })
	t.Run("from a snapshot", func(t *testing.T) { testUndoneEditOfAnotherNode(t, true) })
}

func testUndoneEditOfAnotherNode(t *testing.T, snapshot bool) {
	withOwnList(t, func(t *testing.T, c *kithtest.Cluster, own *[]string) {
		bravo := c.Node("bravo")
		c.Kill("alpha")
		*own = kithtest.Names(4)
		sim.Must(t, bravo.SetPeers(t.Context(), c.Peers()))
		c.Await("delta to be added", func() bool { return sim.IsListed(bravo, "delta") })
		removePeer(t, bravo, "delta")
		if snapshot {
			sim.WriteUntilSnapshot(t, sim.AwaitLeader(t, c))
		}

		alpha := c.Restart("alpha")
		sim.AwaitProblem(t, c, alpha, "delta was changed here", "changed back")
		time.Sleep(30 * time.Second)
		if sim.IsListed(bravo, "delta") {
			t.Fatal("the edit was applied twice")
		}

		sim.Must(t, alpha.SetPeers(t.Context(), sim.Sublist(c.Peers(), kithtest.Names(3)...)))
		c.Await("the report to end", isHealthy(alpha))
		time.Sleep(time.Second)
		sim.Must(t, alpha.SetPeers(t.Context(), c.Peers()))
		c.Await("delta to be added again", func() bool { return sim.IsListed(bravo, "delta") })
	})
}

func isHealthy(n *kith.Node) func() bool { return func() bool { return n.Status().Healthy() } }

// The list of another cluster changes nothing, and neither does its correction.
func TestForeignList(t *testing.T) {
	long.Test(t)
	for name, first := range map[string]string{"no name in common": "other", "one name in common": "alpha"} {
		t.Run(name, func(t *testing.T) {
			sim.WithJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
				foreign := new(peers.Peers)
				for i := range 7 {
					foreign.Peers = append(foreign.Peers, &peers.Peer{PID: uint32(i + 1), Name: fmt.Sprint("other", i), IPAddr: fmt.Sprint("10.0.7.", i+1), Port: 6000})
				}
				foreign.Peers[0].Name = first

				bravo := c.Node("bravo")
				sim.Must(t, bravo.SetPeers(t.Context(), foreign))
				sim.AwaitProblem(t, c, bravo, "another cluster", "add the new peers before")
				time.Sleep(time.Minute)
				for _, n := range c.Nodes() {
					if diff := n.Peers().Diff(c.Peers()); !diff.Empty() {
						t.Errorf("the list of %s has changed: %s", n.Name(), diff)
					}
				}

				sim.Must(t, bravo.SetPeers(t.Context(), c.Peers()))
				c.Await("the report to end", isHealthy(bravo))
				sim.CheckCluster(t, c)
			})
		})
	}
}

// A voter whose own list no longer has it starts, because the cluster needs its vote to remove it.
func TestRemovedFromOwnListWhileDown(t *testing.T) {
	names := []string{"alpha", "bravo"}
	configure := func(_ string, cfg *kith.Config) { cfg.Peers = sim.Sublist(cfg.Peers, names...) }
	sim.WithJoiners(t, 2, 2, configure, func(t *testing.T, c *kithtest.Cluster) {
		time.Sleep(time.Second)
		c.Kill("alpha")
		names = names[1:]
		alpha := c.Restart("alpha")

		c.Await("the removal", func() bool { return errors.Is(alpha.Ready(sim.WithTimeout(t, time.Second)), kith.ErrRemoved) })
		c.Leave("alpha")
		sim.CheckCluster(t, c)
	})
}

// A node that is restarted with the list of another cluster, which has a peer of the same name, does not apply it.
func TestForeignListAtStart(t *testing.T) {
	var foreign *peers.Peers
	configure := func(_ string, cfg *kith.Config) { cfg.Peers = cmp.Or(foreign, cfg.Peers) }
	sim.WithJoiners(t, 3, 3, configure, func(t *testing.T, c *kithtest.Cluster) {
		time.Sleep(time.Second)
		c.Kill("charlie")
		foreign = c.Peers()
		for i, p := range foreign.Peers {
			if p.Port = 6000; p.Name != "charlie" {
				p.Name, p.IPAddr = fmt.Sprint("other", i), fmt.Sprint("10.0.7.", i+1)
			}
		}

		sim.AwaitProblem(t, c, c.Restart("charlie"), "another cluster")
		if diff := c.Node("alpha").Peers().Diff(c.Peers()); !diff.Empty() {
			t.Errorf("the list has changed: %s", diff)
		}
	})
}

// The first node, whose list has no other member, changes its port.
func TestMoveWithOutdatedList(t *testing.T) {
	long.Test(t)
	var port uint16
	configure := func(name string, cfg *kith.Config) {
		if name == "alpha" && port != 0 {
			cfg.Peers.Peers[0].Port = port
		}
	}
	sim.GrownCluster(t, 1, configure, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("alpha")
		port = 6000
		sim.StartReady(t, c, "alpha")

		c.Await("the new port", func() bool {
			alpha, _ := c.Node("bravo").Peers().Get("alpha")
			return alpha.Port == port
		})
	})
}
