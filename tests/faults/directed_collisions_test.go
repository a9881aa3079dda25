package faults_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// These tests combine two faults whose remedies get in each other's way.

// The former voters fall silent while the leader's disk writes the end of the change.
func TestSoleVoterEndsItsSilence(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		leader := sim.AwaitLeader(t, c)
		sim.SlowSyncs(c, []string{leader.Name()}, 450*time.Millisecond)
		list := c.Peers().Clone()
		list.Peers = slices.DeleteFunc(list.Peers, func(p *peers.Peer) bool { return p.Name != leader.Name() })
		sim.Must(t, sim.EditTo(t.Context(), leader, list))

		c.Await("the joint change", func() bool { return len(sim.VoterNames(leader)) == 1 })
		time.Sleep(100 * time.Millisecond) // the others acknowledge its end
		for _, n := range sim.OtherNodes(c, leader) {
			c.PowerOff(n.Name())
		}
		time.Sleep(5 * time.Second)
		sim.MustSet(t, leader, "k", "v")
	})
}

// The leader freezes before, while or after the sessions stretch for it.
func TestPunctualNodesOutliveLateLeader(t *testing.T) {
	long.Costly(t)
	for _, load := range []struct {
		voters, goroutines int
		ramp               time.Duration
	}{{3, 48, 2 * time.Second}, {5, 48, time.Second}, {3, 22, 0}, {3, 32, 0}} {
		for busy := 300 * time.Millisecond; busy < 5*time.Second; busy += 450 * time.Millisecond {
			t.Run(fmt.Sprint(load, busy), func(t *testing.T) {
				sim.WithVoters(t, load.voters, func(t *testing.T, c *kithtest.Cluster) {
					leader := sim.AwaitLeader(t, c)
					c.AddObserver("web")
					sessions := make(map[string]context.Context)
					for _, n := range sim.OtherNodes(c, leader) {
						sessions[n.Name()] = sim.SessionContext(t, n)
					}

					for n := range load.goroutines {
						sim.Compute(c, n+1, leader)
						time.Sleep(load.ramp / time.Duration(load.goroutines))
					}
					time.Sleep(busy)
					c.PowerOff(leader.Name())

					time.Sleep(recoveryTime)
					for name, session := range sessions {
						if session.Err() != nil {
							t.Errorf("%s: %v", name, context.Cause(session))
						}
					}
				})
			})
		}
	}
}

func TestSessionsStretchOnlyForNeededVoters(t *testing.T) {
	long.Test(t)
	for cause, slowDown := range map[string]func(*kithtest.Cluster, *kith.Node){
		"disk": func(c *kithtest.Cluster, n *kith.Node) { sim.SlowSyncs(c, []string{n.Name()}, 600*time.Millisecond) },
		"late": func(c *kithtest.Cluster, n *kith.Node) { sim.Compute(c, 30, n) },
	} {
		sim.WithVoters(t, 5, func(t *testing.T, c *kithtest.Cluster) {
			followers := sim.OtherNodes(c, sim.AwaitLeader(t, c))
			slow := followers[0]
			c.AddObserver("web")
			sim.HoldLocks(t, c)
			slowDown(c, slow)

			check := func(needed bool) {
				t.Helper()
				for range 30 {
					sim.MustSet(t, followers[1], "k", "v")
					time.Sleep(500 * time.Millisecond)
				}
				for _, n := range c.Nodes() {
					s, want := n.Status(), needed || n == slow
					named := slices.ContainsFunc(s.Notices, func(f kithtype.Finding) bool {
						return f.Code == "session-stretched" && f.Subject == slow.Name() && strings.Contains(f.Text, cause)
					})
					if s.Consensus.StretchedTTL > 0 != want || named != want {
						t.Errorf("%s of %s: %s has the TTL %v and the notices %v", cause, slow.Name(), n.Name(), s.Consensus.StretchedTTL, s.Notices)
					}
				}
			}

			check(false)
			c.PowerOff(followers[2].Name())
			check(true)
			c.Heal()
		})
	}
}

func TestBusyLeaderAvoidsSlowDisks(t *testing.T) {
	for _, slow := range [][]int{{0}, {1}, {0, 1}} {
		sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
			leader := sim.AwaitLeader(t, c)
			followers, want := sim.OtherNodes(c, leader), leader
			if len(slow) == 1 {
				want = followers[1-slow[0]]
			}
			for _, i := range slow {
				sim.SlowSyncs(c, []string{followers[i].Name()}, 450*time.Millisecond)
				sim.MustSet(t, followers[i], "k", "1")
				sim.MustSet(t, followers[i], "k", "2")
			}

			sim.Compute(c, 6, leader)
			time.Sleep(recoveryTime)
			if got := sim.AwaitLeader(t, c); got != want {
				t.Errorf("with slow disks on the followers %v, %s leads, want %s", slow, got.Name(), want.Name())
			}

			// No write shows that the disks have recovered.
			sim.SlowSyncs(c, kithtest.Names(3), 0)
			if time.Sleep(2 * recoveryTime); sim.AwaitLeader(t, c) == leader {
				t.Error("the busy leader stays after the disks have recovered")
			}
			c.Heal()
		})
	}
}

// The leader and another voter fail at once, so the election needs a voter with a slow disk. A
// longer TTL and zones both keep the sessions.
func TestSessionsOutlastTwoFailuresBesideSlowDisk(t *testing.T) {
	long.Test(t)
	racks := map[string]string{"alpha": "a", "bravo": "a", "charlie": "b", "delta": "b", "echo": "c"}
	for name, remedy := range map[string]func(string, *kith.Config){
		"zones": func(node string, c *kith.Config) { c.Zone = racks[node] },
		"TTL":   func(_ string, c *kith.Config) { c.SessionTTL = 20 * time.Second },
	} {
		opts := sim.Quietly()
		opts.Configure = remedy
		kithtest.Virtual(t, 5, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
				t.Fatal(err)
			}
			session := sim.SessionContext(t, c.Node("charlie"))
			sim.SlowSyncs(c, []string{"echo"}, 900*time.Millisecond)
			for range 30 {
				sim.MustSet(t, c.Node("delta"), "k", "v")
				time.Sleep(500 * time.Millisecond)
			}

			c.PowerOff("alpha")
			c.PowerOff("bravo")
			if time.Sleep(time.Minute); session.Err() != nil {
				t.Errorf("with %s: %v", name, context.Cause(session))
			}
			c.Heal()
		})
	}
}

// The voters probe at different times, so the leader can be the last to find that the fault is over.
func TestRepairedMTUMovesNoLeader(t *testing.T) {
	long.Costly(t)
	for lasts := 10 * time.Second; lasts < 14*time.Second; lasts += 400 * time.Millisecond {
		sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
			leader := sim.AwaitLeader(t, c)
			term, follower := leader.Status().Consensus.Term, sim.OtherNodes(c, leader)[0]
			for _, n := range c.Nodes() {
				c.DropLargePackets(n.Name(), follower.Name())
			}
			sim.MustSet(t, leader, "large", string(sim.RandomBytes(largeValue)))
			if time.Sleep(lasts); follower.CheckReady(sim.WithTimeout(t, time.Second)) == nil {
				t.Fatal("the fault has no effect")
			}

			c.Heal()
			if time.Sleep(moveTime); leader.Status().Consensus.Term != term {
				t.Errorf("leadership has moved after a fault of %v", lasts)
			}
		})
	}
}

// The leader is the only voter that has time, so its rounds are twice as fast as those of the next election.
func TestIdleNodeOutlastsElectionOfBusyVoters(t *testing.T) {
	long.Test(t)
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		leader := sim.AwaitLeader(t, c)
		busy := sim.OtherNodes(c, leader)
		session := sim.SessionContext(t, c.AddObserver("web"))
		sim.ComputeMore(c, busy...)

		time.Sleep(recoveryTime)
		c.PowerOff(leader.Name())
		if time.Sleep(kith.DefaultLongestSessionTTL); session.Err() != nil {
			t.Error(context.Cause(session))
		}
		c.Heal()
	})
}

// A learner hears only the leader, and must outlast the same election.
func TestIdleLearnerAllowsForBusyVoters(t *testing.T) {
	long.Costly(t)
	sim.WithVoters(t, sim.SizeWithSpare, func(t *testing.T, c *kithtest.Cluster) {
		leader, learner := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "learner")
		sim.SessionContext(t, learner)
		sim.ComputeMore(c, slices.DeleteFunc(sim.OtherNodes(c, leader), func(n *kith.Node) bool { return n == learner })...)

		time.Sleep(recoveryTime)
		if ttl := learner.Status().Consensus.StretchedTTL; ttl != kith.DefaultLongestSessionTTL {
			t.Errorf("its session has stretched to %v", ttl)
		}

		c.Heal()
		if time.Sleep(calmTime); learner.Status().Consensus.StretchedTTL != 0 {
			t.Error("its session stays long after the load")
		}
	})
}
