package consensus_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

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
			sim.WithJoiners(t, 3, 6, nil, func(t *testing.T, c *kithtest.Cluster) {
				sim.MustSet(t, c.Node("alpha"), "owner", "shop")
				for _, step := range steps {
					if step[0] == '+' {
						sim.StartReady(t, c, step[1:])
					} else {
						c.Leave(step[1:])
					}
				}

				sim.AwaitVotersOf(t, c, "delta", "echo", "foxtrot")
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
	sim.WithJoiners(t, 3, 5, nil, func(t *testing.T, c *kithtest.Cluster) {
		sim.StartReady(t, c, "delta", "echo")
		sim.AwaitVotersOf(t, c, kithtest.Names(5)...)

		c.Leave("alpha")
		c.Leave("echo")
		sim.AwaitVotersOf(t, c, "bravo", "charlie", "delta")
		c.Kill("bravo")
		sim.CheckCluster(t, c)

		sim.StartReady(t, c, "bravo", "alpha", "echo")
		sim.AwaitVotersOf(t, c, kithtest.Names(5)...)
	})
}

// Crashed voters are treated like stopped ones after ReplaceAfter, and then ForgetAfter applies.
func TestScaleDownByKilling(t *testing.T) {
	long.Test(t)
	soon := func(_ string, cfg *kith.Config) { cfg.ReplaceAfter, cfg.ForgetAfter = 10*time.Second, time.Minute }
	sim.WithJoiners(t, 5, 5, soon, func(t *testing.T, c *kithtest.Cluster) {
		c.Kill("delta")
		c.Kill("echo")
		sim.AwaitVotersOf(t, c, "alpha", "bravo", "charlie")

		time.Sleep(time.Minute)
		c.Await("the entries to be removed", func() bool { return len(c.Node("alpha").Peers().Peers) == 3 })
	})
}

func TestRestartKeepsThreeVoters(t *testing.T) {
	long.Test(t)
	sim.WithJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		for _, name := range kithtest.Names(3) {
			began := time.Now()
			c.Leave(name)
			if took := time.Since(began); took > 3*time.Second {
				t.Errorf("%s took %v to leave", name, took)
			}
			if got := sim.VoterNames(c.Nodes()[0]); len(got) != 3 {
				t.Errorf("after %s has left, the voters are %v", name, got)
			}
			sim.StartReady(t, c, name)
		}
	})
}

// Of two peers, the one that stays votes.
func TestOnlyVoterLeaves(t *testing.T) {
	sim.WithJoiners(t, 2, 2, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("alpha")
		sim.CheckCluster(t, c)

		sim.StartReady(t, c, "alpha")
		c.Leave("bravo")
		sim.CheckCluster(t, c)
	})
}

// As soon as a node with a new disk is ready, any other one may fail.
func TestReadyMeansVoting(t *testing.T) {
	long.Test(t)
	sim.WithJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		for _, next := range []string{"alpha", "bravo", "alpha", "bravo"} {
			c.Kill("charlie")
			c.Wipe("charlie")
			sim.StartReady(t, c, "charlie")

			c.Kill(next)
			sim.CheckCluster(t, c)
			sim.StartReady(t, c, next)
		}
	})
}

func TestRetire(t *testing.T) {
	sim.WithJoiners(t, 3, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		sim.StartReady(t, c, "delta")
		delta := c.Node("delta")
		sim.MustSet(t, delta, "owner", "shop")

		for i, name := range []string{"alpha", "bravo", "charlie"} {
			if err := c.Node(name).Retire(t.Context()); err != nil {
				t.Fatal(err)
			}
			sim.CheckCluster(t, c)
			c.Await("the member to be removed", func() bool { return len(delta.Status().Consensus.Members) == 3-i })
			if sim.IsListed(delta, name) {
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
	sim.WithJoiners(t, 3, 3, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Kill("bravo")
		c.Kill("charlie")
		sim.CheckError(t, "Retire", c.Node("alpha").Retire(t.Context()), kith.NotDone, kith.ErrNoQuorum, "bravo", "charlie")
	})
}

// An orderly stop is remembered while the other nodes restart one after the other.
func TestStopIsRemembered(t *testing.T) {
	sim.WithJoiners(t, 3, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("alpha")
		for _, name := range []string{"bravo", "charlie"} {
			c.Kill(name)
			sim.StartReady(t, c, name)
		}

		sim.StartReady(t, c, "delta")
		c.Kill("bravo")
		sim.CheckCluster(t, c)
	})
}

// A node whose entry was renamed since its start removes that entry, and is not ready while it does.
func TestRetireAfterRename(t *testing.T) {
	sim.WithJoiners(t, 4, 4, nil, func(t *testing.T, c *kithtest.Cluster) {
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
		if sim.IsListed(alpha, "zulu") {
			t.Error("the entry is still listed")
		}
	})
}
