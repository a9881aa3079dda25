package consensus_test

import (
	"context"
	"errors"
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

// A cluster grows from one node to three and five, and shrinks to other three, by edits of the peers list on one node, while a client
// writes. No write fails, and nothing is lost.
func TestGrowAndShrink(t *testing.T) {
	long.Test(t)
	opts := kithtest.Options{
		Conditions: memnet.Conditions{Delay: time.Millisecond}, Absent: kithtest.Names(5)[1:],
		Configure: func(name string, cfg *kith.Config) {
			if name == "alpha" {
				cfg.Peers.Peers = cfg.Peers.Peers[:1]
			}
		},
	}
	kithtest.Virtual(t, 5, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha := c.Node("alpha")
		sim.MustSet(t, alpha, "k", "v")
		edit := func(names ...string) {
			t.Helper()
			list := c.Peers()
			for _, p := range c.Peers().Peers {
				if !slices.Contains(names, p.Name) {
					list.Remove(p.Name)
				}
			}
			if err := sim.EditTo(t.Context(), alpha, list); err != nil {
				t.Fatal(err)
			}
		}
		sim.WhileServing(t, alpha, func() {
			for _, size := range []int{3, 5} {
				names := kithtest.Names(size)
				edit(names...)
				for _, name := range names[size-2:] {
					c.Restart(name)
				}
				sim.AwaitVoters(t, c, names...)
			}
			edit("alpha", "delta", "echo")
			sim.AwaitVoters(t, c, "alpha", "delta", "echo")
		})
		for _, name := range []string{"bravo", "charlie"} {
			removed := c.Node(name)
			c.Await(name+" to notice that it was removed", func() bool {
				_, err := removed.KV().Get(sim.WithTimeout(t, time.Second), "k")
				return errors.Is(err, kith.ErrRemoved) || errors.Is(err, kith.ErrNotMember)
			})
			if s := removed.Status(); s.Healthy() {
				t.Errorf("%s reports no problem", name)
			}
			c.Leave(name)
		}
		for _, n := range c.Nodes() {
			if got := sim.MustGet(t, n, "k"); got != "v" {
				t.Errorf("%s reads %q", n.Name(), got)
			}
		}
		sim.CheckCluster(t, c)
	})
}

// The leader hands over before it leaves the cluster.
func TestLeaderRemoved(t *testing.T) {
	kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leader := sim.NodeByRole(t, c, "leader")
		others := slices.DeleteFunc(kithtest.Names(4), func(name string) bool { return name == leader.Name() })
		list := c.Peers()
		list.Remove(leader.Name())
		on := c.Node(others[0])
		sim.WhileServing(t, on, func() {
			if err := sim.EditTo(t.Context(), on, list); err != nil {
				t.Fatal(err)
			}
			sim.AwaitVoters(t, c, others...)
		})
	})
}

// A node can apply its removal together with its own later writes, which the cluster has refused. Their
// callers learn of the removal, as all others do.
func TestWritesOfRemovedNode(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"leader", "follower", "learner"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				leader, removed := sim.NodeByRole(t, c, "leader"), sim.NodeByRole(t, c, role)
				// The others acknowledge many entries at once, and the removed node is the first to apply them.
				for _, node := range c.Nodes() {
					delay := 30 * time.Millisecond
					switch node {
					case removed:
						delay = 0
					case leader:
						delay = 2 * time.Millisecond
					}
					c.Disk(node.Name()).SetSchedulingDelay(delay)
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var writers sync.WaitGroup
				defer writers.Wait()
				for i := range time.Duration(32) {
					writers.Go(func() {
						var err error
						for err == nil {
							time.Sleep(3 * i * time.Millisecond)
							_, err = removed.KV().Set(ctx, "key", nil)
						}
						if !errors.Is(err, kith.ErrRemoved) {
							t.Errorf("got %v, want ErrRemoved", err)
						}
					})
				}

				list := c.Peers()
				list.Remove(removed.Name())
				if err := sim.EditTo(t.Context(), leader, list); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// A learner gets the vote of a voter that has been silent for ReplaceAfter, and the voter returns as a learner.
func TestSilentVoterReplaced(t *testing.T) {
	long.Test(t)
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(_ string, cfg *kith.Config) { cfg.ReplaceAfter = time.Minute }}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.AwaitVoters(t, c, "alpha", "bravo", "charlie")
		c.Kill("bravo")
		began := time.Now()
		c.Await("delta to vote", func() bool {
			now, _ := voters(c.Node("delta"))
			return slices.Equal(now, []string{"alpha", "charlie", "delta"})
		})

		// The silence began with bravo's last answer, shortly before it was killed.
		if took := time.Since(began); took < time.Minute-time.Second {
			t.Errorf("bravo was replaced after %v", took)
		}
		bravo := c.Restart("bravo")
		c.Await("bravo to be a learner", func() bool { return bravo.Status().Consensus.State == "learner" })
		sim.CheckCluster(t, c)
	})
}

// The leader's status says that a change of the voters is under way for as long as other members may already have it, even if the
// peers list has changed back. An operator must not replace a disk during such a change.
func TestChangeUnderWayIsShown(t *testing.T) {
	long.Costly(t)
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.SlowSyncs(c, kithtest.Names(3), 400*time.Millisecond)
		voters := func(s *kith.ConsensusStatus) (n int) {
			for _, m := range s.Members {
				if m.Voter {
					n++
				}
			}
			return n
		}
		for gap := 150 * time.Millisecond; gap < time.Second; gap += 100 * time.Millisecond {
			leader := sim.AwaitLeader(t, c)
			i := slices.IndexFunc(c.Nodes(), func(n *kith.Node) bool { return n != leader })
			other, list := c.Nodes()[i], c.Peers()
			list.Remove(c.Nodes()[3-i-slices.Index(c.Nodes(), leader)].Name())
			var edits sync.WaitGroup
			edits.Go(func() {
				sim.EditTo(t.Context(), other, list)
				time.Sleep(gap)
				sim.EditTo(t.Context(), other, c.Peers())
			})
			for i := range 20 {
				edits.Go(func() {
					time.Sleep(time.Duration(i) * 70 * time.Millisecond)
					other.KV().Set(t.Context(), "k", nil)
				})
			}
			last := leader.Status().Consensus
			for range 1000 {
				time.Sleep(3 * time.Millisecond)
				s := leader.Status().Consensus
				if voters(s) != voters(last) && len(last.Pending) == 0 {
					t.Errorf("gap %v: from %d to %d voters without notice", gap, voters(last), voters(s))
				}
				last = s
			}
			edits.Wait()
			sim.AwaitVoters(t, c, kithtest.Names(3)...)
		}
	})
}
