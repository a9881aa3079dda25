package consensus_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// rebuild kills nodes and empties their disks.
func rebuild(c *kithtest.Cluster, names ...string) {
	for _, name := range names {
		c.Kill(name)
		c.Wipe(name)
	}
}

// checkOwner checks that all running nodes are in the cluster that has the key "owner".
func checkOwner(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	sim.CheckCluster(t, c)
	for _, n := range c.Nodes() {
		if !sim.KeyExists(t, n, "owner") {
			t.Errorf("%s is in another cluster", n.Name())
		}
	}
}

// Machines that are rebuilt with their original list, which has no other member, return to their cluster.
func TestFirstNodesRebuilt(t *testing.T) {
	long.Costly(t)
	for _, first := range []int{1, 2} {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			sim.GrownCluster(t, first, nil, func(t *testing.T, c *kithtest.Cluster) {
				names := kithtest.Names(first)
				rebuild(c, names...)
				time.Sleep(time.Minute)
				for _, name := range names {
					c.Restart(name)
				}

				checkOwner(t, c)
				sim.AwaitVotersOf(t, c, kithtest.Names(5)...)
			})
		})
	}
}

// The same holds for all three first voters, after others have taken their place.
func TestReplacedNodesReturnEmpty(t *testing.T) {
	long.Test(t)
	sim.WithJoiners(t, 3, 6, nil, func(t *testing.T, c *kithtest.Cluster) {
		sim.MustSet(t, c.Node("alpha"), "owner", "shop")
		sim.StartReady(t, c, "delta", "echo", "foxtrot")
		for _, name := range kithtest.Names(3) {
			c.Leave(name)
			c.Wipe(name)
		}

		time.Sleep(time.Minute)
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		checkOwner(t, c)
	})
}

// A peer that is listed and no member, as all others are after kith recover, is found in time, too.
func TestListedNodeIsDialled(t *testing.T) {
	long.Costly(t)
	sim.GrownCluster(t, 1, nil, func(t *testing.T, c *kithtest.Cluster) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		sim.Must(t, alpha.Retire(t.Context()))
		c.Wipe("alpha")
		c.Await("the member to be removed", func() bool { return len(bravo.Status().Consensus.Members) == 4 })
		sim.Must(t, bravo.EditPeers(t.Context(), func(l *peers.Peers) error { return l.Add(alpha.Self()) }))

		for range 3 {
			time.Sleep(time.Minute)
			sim.StartReady(t, c, "alpha")
			checkOwner(t, c)
			c.PowerOff("alpha")
			c.Wipe("alpha")
		}
	})
}

// After an outage, the members spend their first seconds asking the first node to join, and dial it as
// members only afterwards. If that node was rebuilt, it must wait for them.
func TestRebuiltNodeWaitsForRejoiningMembers(t *testing.T) {
	long.Test(t)
	byName := func(name string, cfg *kith.Config) {
		if name != "alpha" {
			cfg.Advertise = name
		}
	}

	for listed, configure := range map[string]func(string, *kith.Config){"by address": nil, "by host name": byName} {
		t.Run(listed, func(t *testing.T) {
			sim.GrownCluster(t, 1, configure, func(t *testing.T, c *kithtest.Cluster) {
				for _, name := range kithtest.Names(5) {
					c.Kill(name)
				}
				c.Wipe("alpha")

				var starts sync.WaitGroup
				for _, name := range kithtest.Names(5) {
					c.Network().Host(c.Addr(name)).Start()
					starts.Go(func() {
						if _, err := c.TryStart(name); err != nil {
							t.Error(err)
						}
					})
					time.Sleep(100 * time.Millisecond)
				}
				starts.Wait()
				checkOwner(t, c)
			})
		})
	}
}

// The same holds if the members spend those seconds asking each other.
func TestRebuiltNodeWaitsForMembersThatJoinElsewhere(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 1, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.MustSet(t, c.Node("alpha"), "owner", "shop")
		machines := []*sim.Newcomer{sim.NewNewcomer(t, c, 1), sim.NewNewcomer(t, c, 2)}
		members := []*kith.Node{machines[0].Start(t), machines[1].Start(t)}
		time.Sleep(30 * time.Second)

		rebuild(c, "alpha")
		for i, m := range machines {
			c.Network().Host(m.Addr).Kill()
			members[i].Close()
		}

		var starts sync.WaitGroup
		defer starts.Wait()
		for _, m := range machines {
			m.Config.Join = "10.0.1.1:8318,10.0.1.2:8318"
			c.Network().Host(m.Addr).Start()
			starts.Go(func() {
				time.Sleep(time.Second)
				if _, err := m.TryStart(t.Context(), t); err != nil {
					t.Error(err)
				}
			})
		}

		if !sim.KeyExists(t, c.Restart("alpha"), "owner") {
			t.Error("alpha has formed a second cluster")
		}
	})
}

// New nodes that check their addresses at each other are no sign of an existing cluster.
func TestAddressCheckDoesNotDelayBootstrap(t *testing.T) {
	opts := kithtest.Options{Conditions: sim.LAN, Absent: kithtest.Names(3)}
	addrs := map[string]string{"alpha": "10.0.0.1", "bravo": "10.0.0.2", "charlie": "10.0.0.3"}
	opts.Configure = func(name string, cfg *kith.Config) { cfg.Advertise = addrs[name] }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		began := time.Now()
		c.Restart("alpha")
		c.Restart("bravo")
		sim.StartReady(t, c, "charlie")
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the cluster was ready after %v", took)
		}
	})
}

// A node with an outdated list uses the one in its state, also without a majority: it may need that to find
// the others. The state is opened while the lists are first compared, so the start is repeated.
func TestAgreedListAppliesWithoutMajority(t *testing.T) {
	long.Costly(t)
	sim.GrownCluster(t, 1, nil, func(t *testing.T, c *kithtest.Cluster) {
		time.Sleep(time.Second)
		for _, name := range kithtest.Names(5) {
			c.Kill(name)
		}

		for i := range 200 {
			alpha := c.Restart("alpha")
			time.Sleep(time.Second)
			if list := alpha.Peers(); len(list.Peers) != 5 {
				t.Fatalf("start %d: the list has %d peers", i, len(list.Peers))
			}
			c.Kill("alpha")
		}
	})
}

// A node that the cluster has forgotten finds it at the address to join, although it has a list.
func TestJoinWinsOverList(t *testing.T) {
	long.Test(t)
	join := ""
	configure := func(name string, cfg *kith.Config) {
		if name == "alpha" {
			cfg.Join = join
		}
	}
	sim.GrownCluster(t, 1, configure, func(t *testing.T, c *kithtest.Cluster) {
		if err := c.Node("alpha").Retire(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.Wipe("alpha")
		time.Sleep(time.Minute)

		join = "10.0.0.99:8318," + c.Node("charlie").Self().ControlEndpoint()
		sim.StartReady(t, c, "alpha")
		checkOwner(t, c)
	})
}

// A node that has joined starts again without Join.
func TestRestartWithoutJoin(t *testing.T) {
	long.Test(t)
	first := true
	configure := func(_ string, cfg *kith.Config) {
		if !first {
			cfg.Join = ""
		}
	}
	sim.GrownCluster(t, 3, configure, func(t *testing.T, c *kithtest.Cluster) {
		first = false
		c.Kill("delta")
		sim.StartReady(t, c, "delta")
		checkOwner(t, c)
	})
}

// A node that was cut off, and has formed a cluster alone, halts when the older one reaches it.
func TestLoneClusterYields(t *testing.T) {
	long.Test(t)
	sim.GrownCluster(t, 1, nil, func(t *testing.T, c *kithtest.Cluster) {
		older := c.Node("bravo").Status().Consensus.ClusterID
		rebuild(c, "alpha")
		c.Partition([]string{"alpha"})
		alpha := c.Restart("alpha")
		held := sim.MustAcquire(t, alpha, "db")
		newer := alpha.Status().Consensus.ClusterID

		c.Heal()
		sim.AwaitProblem(t, c, alpha, older, newer, "kith recover")
		sim.CheckServesNothing(t, alpha)
		if held.Context().Err() == nil {
			t.Error("the lock of the second cluster is still held")
		}

		c.Kill("alpha")
		c.Partition([]string{"alpha"})
		alpha = c.Restart("alpha")
		sim.CheckServesNothing(t, alpha)
		sim.AwaitProblem(t, c, alpha, older, newer)

		c.Heal()
		rebuild(c, "alpha")
		c.Restart("alpha")
		checkOwner(t, c)
	})
}

// Of two clusters of one that list each other, the newer one yields.
func TestOlderLoneClusterStays(t *testing.T) {
	alone := func(name string, cfg *kith.Config) { cfg.Peers = sim.Sublist(cfg.Peers, name) }
	kithtest.Virtual(t, 2, kithtest.Options{Absent: []string{"alpha"}, Configure: alone}, func(t *testing.T, c *kithtest.Cluster) {
		bravo := c.Node("bravo")
		sim.MustSet(t, bravo, "owner", "shop")
		alpha := c.Restart("alpha")

		c.SetPeers(c.Peers())
		sim.AwaitProblem(t, c, alpha, "the older cluster")
		time.Sleep(time.Minute)
		sim.MustGet(t, bravo, "owner")
	})
}

// The only entry of a list forms no cluster without Standalone, so it needs no warning.
func TestListOfOneWarnsOnlyWithStandalone(t *testing.T) {
	standalone := true
	configure := func(_ string, cfg *kith.Config) { cfg.Standalone = standalone }
	sim.GrownCluster(t, 1, configure, func(t *testing.T, c *kithtest.Cluster) {
		for _, standalone = range []bool{true, false} {
			c.Leave("alpha")
			sim.StartReady(t, c, "alpha")
			warnings := strings.Join(c.Node("alpha").Checkup(t.Context()).Warnings, "\n")
			if strings.Contains(warnings, "second cluster") != standalone {
				t.Errorf("Standalone is %v, and the warnings are %q", standalone, warnings)
			}
		}
	})
}

func TestNoBootstrap(t *testing.T) {
	long.Test(t)
	exists := false
	configure := func(_ string, cfg *kith.Config) { cfg.NoBootstrap = exists }
	sim.GrownCluster(t, 1, configure, func(t *testing.T, c *kithtest.Cluster) {
		warns := func() bool {
			return strings.Contains(strings.Join(c.Node("alpha").Checkup(t.Context()).Warnings, ""), "second cluster")
		}
		if !warns() {
			t.Error("no warning about a list without other members")
		}

		exists = true
		rebuild(c, "alpha")
		c.Partition([]string{"alpha"})
		alpha := c.Restart("alpha")
		sim.CheckServesNothing(t, alpha)
		sim.AwaitProblem(t, c, alpha, "--no-bootstrap")

		c.Heal()
		checkOwner(t, c)
		if warns() {
			t.Error("a warning in spite of NoBootstrap")
		}
	})
}

// The first of two peers needs an answer from the other one, which may have the vote.
func TestOneOfTwoRebuilt(t *testing.T) {
	sim.WithJoiners(t, 2, 2, nil, func(t *testing.T, c *kithtest.Cluster) {
		sim.MustSet(t, c.Node("alpha"), "owner", "shop")
		c.Leave("alpha")
		c.Wipe("alpha")

		c.CutBoth("alpha", "bravo")
		alpha := c.Restart("alpha")
		sim.CheckServesNothing(t, alpha)
		sim.AwaitProblem(t, c, alpha, "bravo: not answering", "--bootstrap-voters")

		c.Heal()
		checkOwner(t, c)
	})
}

// A node that has met its cluster forms no other one, whatever its list says later.
func TestSeenClusterIsRemembered(t *testing.T) {
	names := []string{"alpha", "bravo"}
	configure := func(_ string, cfg *kith.Config) { cfg.Peers = sim.Sublist(cfg.Peers, names...) }
	sim.WithJoiners(t, 2, 2, configure, func(t *testing.T, c *kithtest.Cluster) {
		id := c.Node("bravo").Status().Consensus.ClusterID
		rebuild(c, "alpha")
		alpha := c.Restart("alpha")
		sim.AwaitProblem(t, c, alpha, "did not admit", "The majority is lost")
		if found := sim.FaultsText(sim.Diagnose(t, c, alpha)); !strings.Contains(found, "kith recover") {
			t.Errorf("doctor finds:\n%s", found)
		}

		c.Leave("bravo")
		c.Kill("alpha")
		names = names[:1]
		alpha = c.Restart("alpha")
		sim.CheckServesNothing(t, alpha)
		sim.AwaitProblem(t, c, alpha, id, "remove its state directory")
	})
}

// A damaged node finds the members although all peers of its own list are gone, and they cannot dial it.
func TestDamagedNodeWithOutdatedList(t *testing.T) {
	long.Test(t)
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprint("restart=", restart), func(t *testing.T) {
			sim.WithJoiners(t, 3, 5, nil, func(t *testing.T, c *kithtest.Cluster) {
				sim.MustSet(t, c.Node("alpha"), "owner", "shop")
				sim.StartReady(t, c, "delta", "echo")
				for _, name := range []string{"bravo", "charlie"} {
					if err := c.Node(name).Retire(t.Context()); err != nil {
						t.Fatal(err)
					}
				}

				alpha := c.Node("alpha")
				before := alpha.Status().Consensus.RaftID
				if restart {
					c.Partition([]string{"alpha"})
					c.Kill("alpha")
					removeFiles(t, c, "alpha", "log")
					alpha = c.Restart("alpha")
					c.Heal()
				} else {
					failNextSync(t, c, "alpha")
				}
				c.Await("a new member", func() bool { return alpha.Status().Consensus.RaftID > before })
				checkOwner(t, c)
			})
		})
	}
}

// Without a quorum, edits of the peers list have no effect, and the advice does not name them.
func TestAdviceWithoutQuorum(t *testing.T) {
	sim.WithJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		c.Kill("charlie")
		sim.AwaitProblem(t, c, alpha, "remove it from the peers list")

		c.Kill("bravo")
		sim.AwaitProblem(t, c, alpha, "bravo at", "kith recover")
		if i := slices.IndexFunc(alpha.Status().Problems, func(p string) bool { return strings.Contains(p, "remove") }); i >= 0 {
			t.Errorf("the advice is: %s", alpha.Status().Problems[i])
		}
	})
}

// A node that is the only peer under a new name continues with the state that it had.
func TestRenamedAloneKeepsState(t *testing.T) {
	long.Test(t)
	sim.IsolatedEnv(t)
	t.Setenv("STATE_DIRECTORY", t.TempDir())
	list, key := sim.LoopbackPeers(t, "alpha", "bravo"), kith.NewKey()
	nodes := sim.StartAll(t, list, func(_ int, cfg *kith.Config) { cfg.Dir, cfg.Key = "", key })
	sim.MustSet(t, nodes[0], "owner", "shop")
	if err := nodes[1].Ready(sim.WithTimeout(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	if err := nodes[1].Retire(t.Context()); err != nil {
		t.Fatal(err)
	}
	dir := nodes[0].Status().Dir
	sim.CloseAll(nodes)

	renamed := &peers.Peers{Peers: sim.Sublist(list, "alpha").Peers}
	renamed.Peers[0].Name = "zulu"
	zulu := sim.StartNode(t, kith.Config{Name: "zulu", Peers: renamed, Key: key})
	if got := zulu.Status().Dir; got != dir || !sim.KeyExists(t, zulu, "owner") {
		t.Errorf("it has the directory %q, want %q with its key", got, dir)
	}
}

// A node of a former cluster that still dials its members does not keep them out of the new one.
func TestLeftoverOfFormerCluster(t *testing.T) {
	long.Test(t)
	names := []string{"alpha", "bravo", "charlie"}
	configure := func(name string, cfg *kith.Config) {
		if name != "charlie" {
			cfg.Peers = sim.Sublist(cfg.Peers, names...)
		} else {
			cfg.Peers = sim.Sublist(cfg.Peers, kithtest.Names(3)...)
		}
	}
	opts := kithtest.Options{Conditions: sim.LAN, Absent: []string{"delta"}, Configure: configure}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.Kill("charlie")
		rebuild(c, "alpha", "bravo")
		names = []string{"alpha", "bravo", "delta"}
		for _, name := range names {
			c.Restart(name)
		}
		sim.MustSet(t, c.Node("alpha"), "owner", "shop")

		c.Restart("charlie")
		rebuild(c, "bravo")
		sim.StartReady(t, c, "bravo")
		sim.MustGet(t, c.Node("bravo"), "owner")
	})
}

// Join has no effect on a member of another cluster, and the checkup says so.
func TestJoinOfOtherClusterIsReported(t *testing.T) {
	join := ""
	opts := kithtest.Options{Configure: func(name string, cfg *kith.Config) { cfg.Peers, cfg.Join = sim.Sublist(cfg.Peers, name), join }}
	kithtest.Virtual(t, 2, opts, func(t *testing.T, c *kithtest.Cluster) {
		c.Kill("alpha")
		join = c.Node("bravo").Self().ControlEndpoint()

		warnings := strings.Join(c.Restart("alpha").Checkup(t.Context()).Warnings, "\n")
		if !strings.Contains(warnings, c.Node("bravo").Status().Consensus.ClusterID) {
			t.Errorf("the warnings are %q", warnings)
		}
	})
}
