package cluster_test

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// sublist returns the entries of a list that have these names.
func sublist(list *peers.Peers, names ...string) *peers.Peers {
	list = list.Clone()
	list.Peers = slices.DeleteFunc(list.Peers, func(p *peers.Peer) bool { return !slices.Contains(names, p.Name) })
	return list
}

// withJoiners runs fn with a cluster whose first nodes have a list of themselves. The others, up to
// n, are not started; they have no list, and join through the nodes that run.
func withJoiners(t *testing.T, first, n int, configure func(name string, cfg *kith.Config), fn func(*testing.T, *kithtest.Cluster)) {
	t.Helper()
	names := kithtest.Names(n)
	var cluster *kithtest.Cluster

	opts := kithtest.Options{Conditions: sim.LAN, Patience: time.Minute, Absent: names[first:]}
	opts.Configure = func(name string, cfg *kith.Config) {
		cfg.Peers = sublist(cfg.Peers, names[:first]...)
		if slices.Index(names, name) >= first {
			cfg.Peers, cfg.Join = nil, names[0]+":8318"
			if running := cluster.Nodes(); len(running) > 0 {
				cfg.Join = running[len(running)-1].Self().ControlEndpoint()
			}
		}
		if configure != nil {
			configure(name, cfg)
		}
	}

	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		cluster = c
		sim.AwaitReady(t, c)
		fn(t, c)
	})
}

// startReady starts nodes one after the other, each when the one before is ready.
func startReady(t *testing.T, c *kithtest.Cluster, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := c.Restart(name).Ready(sim.WithTimeout(t, time.Minute)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

// awaitVotersOf waits until the last running node has these voters.
func awaitVotersOf(t *testing.T, c *kithtest.Cluster, want ...string) {
	t.Helper()
	nodes := c.Nodes()
	c.Await("the voters", func() bool { return slices.Equal(sim.VoterNames(nodes[len(nodes)-1]), want) })
}

func isListed(n *kith.Node, name string) bool {
	_, agreed, _ := n.PeersLists()
	_, err := agreed.Get(name)
	return err == nil
}

// Orderly stops, one after the other, never cost the quorum, whatever the names of the nodes.
func TestRolloutWithNewNames(t *testing.T) {
	long.Test(t)
	for name, steps := range map[string][]string{
		"start first":       {"+delta", "-alpha", "+echo", "-bravo", "+foxtrot", "-charlie"},
		"stop first":        {"-alpha", "+delta", "-bravo", "+echo", "-charlie", "+foxtrot"},
		"two more at first": {"+delta", "+echo", "-alpha", "-bravo", "+foxtrot", "-charlie"},
		"all new at first":  {"+delta", "+echo", "+foxtrot", "-charlie", "-bravo", "-alpha"},
	} {
		t.Run(name, func(t *testing.T) {
			withJoiners(t, 3, 6, nil, func(t *testing.T, c *kithtest.Cluster) {
				sim.MustSet(t, c.Node("alpha"), "owner", "shop")
				for _, step := range steps {
					if step[0] == '+' {
						startReady(t, c, step[1:])
					} else {
						c.Leave(step[1:])
					}
				}

				awaitVotersOf(t, c, "delta", "echo", "foxtrot")
				c.Kill("delta")
				sim.CheckCluster(t, c)
				if got := sim.MustGet(t, c.Node("foxtrot"), "owner"); got != "shop" {
					t.Errorf("the key has the value %q", got)
				}
			})
		})
	}
}

// Five nodes that are scaled to three tolerate a failure, and a restart of the others restores five.
func TestScaleDownByStopping(t *testing.T) {
	long.Test(t)
	withJoiners(t, 3, 5, nil, func(t *testing.T, c *kithtest.Cluster) {
		startReady(t, c, "delta", "echo")
		awaitVotersOf(t, c, kithtest.Names(5)...)

		c.Leave("alpha")
		c.Leave("echo")
		awaitVotersOf(t, c, "bravo", "charlie", "delta")
		c.Kill("bravo")
		sim.CheckCluster(t, c)

		startReady(t, c, "bravo", "alpha", "echo")
		awaitVotersOf(t, c, kithtest.Names(5)...)
	})
}

// Crashed voters are treated like stopped ones after ReplaceAfter, and then ForgetAfter applies.
func TestScaleDownByKilling(t *testing.T) {
	long.Test(t)
	soon := func(_ string, cfg *kith.Config) { cfg.ReplaceAfter, cfg.ForgetAfter = 10*time.Second, time.Minute }
	withJoiners(t, 5, 5, soon, func(t *testing.T, c *kithtest.Cluster) {
		c.Kill("delta")
		c.Kill("echo")
		awaitVotersOf(t, c, "alpha", "bravo", "charlie")

		time.Sleep(time.Minute)
		c.Await("the entries to be removed", func() bool { return len(c.Node("alpha").Peers().Peers) == 3 })
	})
}

func TestRestartKeepsThreeVoters(t *testing.T) {
	long.Test(t)
	withJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		for _, name := range kithtest.Names(3) {
			began := time.Now()
			c.Leave(name)
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("%s took %v to leave", name, took)
			}
			if got := sim.VoterNames(c.Nodes()[0]); len(got) != 3 {
				t.Errorf("after %s has left, the voters are %v", name, got)
			}
			startReady(t, c, name)
		}
	})
}

// Of two peers, the one that stays votes.
func TestOnlyVoterLeaves(t *testing.T) {
	withJoiners(t, 2, 2, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("alpha")
		sim.CheckCluster(t, c)

		startReady(t, c, "alpha")
		c.Leave("bravo")
		sim.CheckCluster(t, c)
	})
}

// As soon as a node with a new disk is ready, any other one may fail.
func TestReadyMeansVoting(t *testing.T) {
	long.Test(t)
	withJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		for _, next := range []string{"alpha", "bravo", "alpha", "bravo"} {
			c.Kill("charlie")
			c.Wipe("charlie")
			startReady(t, c, "charlie")

			c.Kill(next)
			sim.CheckCluster(t, c)
			startReady(t, c, next)
		}
	})
}

func TestRetire(t *testing.T) {
	withJoiners(t, 3, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		startReady(t, c, "delta")
		delta := c.Node("delta")
		sim.MustSet(t, delta, "owner", "shop")

		for i, name := range []string{"alpha", "bravo", "charlie"} {
			if err := c.Node(name).Retire(t.Context()); err != nil {
				t.Fatal(err)
			}
			sim.CheckCluster(t, c)
			c.Await("the member to be removed", func() bool { return len(delta.Status().Consensus.Members) == 3-i })
			if isListed(delta, name) {
				t.Errorf("%s is still listed", name)
			}
		}

		err := delta.Retire(t.Context())
		sim.CheckError(t, "the last node retires", err, kith.NotDone, err, "last peer")
		if delta.Context().Err() == nil {
			t.Error("the node still runs")
		}
	})
}

func TestRetireWithoutQuorum(t *testing.T) {
	withJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Kill("bravo")
		c.Kill("charlie")
		sim.CheckError(t, "Retire", c.Node("alpha").Retire(t.Context()), kith.NotDone, kith.ErrNoQuorum, "bravo", "charlie")
	})
}

// An orderly stop is remembered while the other nodes restart one after the other.
func TestStopIsRemembered(t *testing.T) {
	withJoiners(t, 3, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("alpha")
		for _, name := range []string{"bravo", "charlie"} {
			c.Kill(name)
			startReady(t, c, name)
		}

		startReady(t, c, "delta")
		c.Kill("bravo")
		sim.CheckCluster(t, c)
	})
}

// A node whose entry was renamed since its start removes that entry, and is not ready while it does.
func TestRetireAfterRename(t *testing.T) {
	withJoiners(t, 4, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		alpha, bravo := c.Node("alpha"), c.Node("bravo")
		sim.Must(t, alpha.EditPeers(t.Context(), func(l *peers.Peers) error {
			l.Peers[1].Name = "zulu"
			return nil
		}))

		retired := make(chan error)
		go func() { retired <- bravo.Retire(t.Context()) }()
		time.Sleep(5 * time.Millisecond)
		sim.CheckError(t, "Ready", bravo.Ready(t.Context()), kith.NotDone, kith.ErrClosed)

		sim.Must(t, <-retired)
		if isListed(alpha, "zulu") {
			t.Error("the entry is still listed")
		}
	})
}
