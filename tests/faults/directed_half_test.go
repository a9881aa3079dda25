package faults_test

import (
	"bytes"
	"fmt"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// rolesNetwork is the network of withRoles.
var rolesNetwork = memnet.Conditions{Delay: time.Millisecond}

// withRoles runs fn with three voters, a learner and an observer.
func withRoles(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster)) {
	opts := kithtest.Options{
		Conditions: rolesNetwork,
		Patience:   time.Minute,
		HostNames:  true,
		Logger:     faultsLogger(),
	}

	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.AddObservers(c, 1)
		sim.AwaitReady(t, c)
		time.Sleep(2 * time.Second) // for the first reports
		fn(t, c)
	})
}

// Each half fault on each role, and on each link of the leader.
func TestHalfFailures(t *testing.T) {
	long.Costly(t)
	roles := []string{"follower", "learner", "observer"}
	for _, fault := range halfFaults {
		pairs := [][2]string{{"leader", "follower"}}
		for _, role := range roles {
			if !fault.disk || role != "observer" {
				pairs = append(pairs, [2]string{role, "leader"})
			}
			if fault.link && role != "follower" {
				pairs = append(pairs, [2]string{"leader", role})
			}
		}

		for _, pair := range pairs {
			t.Run(fmt.Sprintf("%s/%s,%s", fault.name, pair[0], pair[1]), func(t *testing.T) {
				withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
					halfFailure{fault, sim.NodeByRole(t, c, pair[0]), sim.NodeByRole(t, c, pair[1])}.check(t, c, newBudget(rolesNetwork))
				})
			})
		}
	}
}

// Leadership moves before the session of the voter ends, and stays where it is then.
func TestVoterCutFromLeaderKeepsItsLocks(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		leader, cut := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		before, lost := sim.Term(leader), sim.HoldLocks(t, c)

		c.CutBoth(leader.Name(), cut.Name())
		time.Sleep(20 * time.Second)

		if all := lost(); len(all) > 0 {
			t.Errorf("locks were lost: %q", all)
		}
		if now := sim.AwaitLeader(t, c); now == leader || now == cut || sim.Term(now) != before+1 {
			t.Errorf("%s leads in term %d; want the third voter in term %d", now.Name(), sim.Term(now), before+1)
		}
	})
}

// The node writes nothing, so only the entries that it lacks show that it does not work.
func TestNodeThatAppliesNothingLosesItsLocks(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"learner", "observer"} {
		t.Run(role, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				leader, deaf := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, role)
				held := sim.MustAcquire(t, deaf, "job")

				c.DropLargePackets(leader.Name(), deaf.Name())
				sim.MustSet(t, leader, "large", string(sim.RandomBytes(10<<10)))

				if _, err := leader.Lock("job").Acquire(sim.WithTimeout(t, recoveryTime)); err != nil {
					t.Fatalf("the lock has not passed on: %v", err)
				}
				if held.Context().Err() == nil {
					t.Error("the former holder has not stopped")
				}
			})
		})
	}
}

// A fault that no other leader would avoid causes few elections or none.
func TestNoStormOfElections(t *testing.T) {
	long.Costly(t)
	for _, test := range []struct {
		name  string
		apply func(t *testing.T, c *kithtest.Cluster)
		most  uint64
	}{
		{"no fault", func(*testing.T, *kithtest.Cluster) {}, 0},
		{"a follower is paused", func(t *testing.T, c *kithtest.Cluster) {
			c.Pause(sim.NodeByRole(t, c, "follower").Name())
		}, 0},
		{"the disk of a follower hangs", func(t *testing.T, c *kithtest.Cluster) {
			c.HangDisk(sim.NodeByRole(t, c, "follower").Name())
		}, 0},
		{"the disk of a follower is slow", func(t *testing.T, c *kithtest.Cluster) {
			sim.SlowSyncs(c, []string{sim.NodeByRole(t, c, "follower").Name()}, 2*time.Second)
		}, 0},
		{"large packets from a follower are lost", func(t *testing.T, c *kithtest.Cluster) {
			c.DropLargePackets(sim.NodeByRole(t, c, "follower").Name())
		}, 0},
		{"large packets from a far follower are lost", func(t *testing.T, c *kithtest.Cluster) {
			c.Network().SetDefault(memnet.Conditions{Delay: 100 * time.Millisecond})
			c.DropLargePackets(sim.NodeByRole(t, c, "follower").Name())
		}, 0},
		{"large packets to a follower are lost", func(t *testing.T, c *kithtest.Cluster) {
			follower := sim.NodeByRole(t, c, "follower")
			for _, n := range c.Nodes() {
				c.DropLargePackets(n.Name(), follower.Name())
			}
		}, 0},
		{"large packets of an observer are lost", func(t *testing.T, c *kithtest.Cluster) {
			c.DropLargePackets(sim.NodeByRole(t, c, "observer").Name())
		}, 0},
		{"all links to an observer are slow", func(t *testing.T, c *kithtest.Cluster) {
			for _, n := range c.Nodes() {
				c.SlowLink(n.Name(), sim.NodeByRole(t, c, "observer").Name(), 16<<10)
			}
		}, 0},
		{"all large packets are lost", func(_ *testing.T, c *kithtest.Cluster) {
			for _, n := range c.Nodes() {
				c.DropLargePackets(n.Name())
			}
		}, 0},
		{"each voter is cut from an observer", func(_ *testing.T, c *kithtest.Cluster) {
			for _, voter := range kithtest.Names(3) {
				c.CutBoth(voter, c.AddObserver("cut-from-"+voter).Name())
			}
		}, 0},
	} {
		t.Run(test.name, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				before := sim.Term(sim.AwaitLeader(t, c))
				test.apply(t, c)
				defer sim.SlowSyncs(c, kithtest.Names(3), 0)

				stop := writeOnAllNodes(t, c)
				time.Sleep(45 * time.Second)
				stop()

				if n := sim.Term(sim.AwaitLeader(t, c)) - before; n > test.most {
					t.Errorf("%d elections, want %d at most", n, test.most)
				}
			})
		})
	}
}

func TestStalledLeaderSaysSo(t *testing.T) {
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		hung := sim.AwaitLeader(t, c)
		c.HangDisk(hung.Name())
		_, _ = hung.KV().Set(sim.WithTimeout(t, 5*time.Second), "k", nil)

		s := hung.Status().Consensus
		if s.State != "stalled" || s.Leader != "" || s.Stalled < 4*time.Second || !strings.Contains(s.Problem, "fsync") {
			t.Errorf("status: %+v", s)
		}
		_, err := hung.KV().Set(sim.WithTimeout(t, time.Second), "k", nil)
		sim.CheckError(t, "Set", err, kith.NotDone, kith.ErrNoQuorum, "check the disk")

		c.Heal()
		c.Await("it follows", func() bool { return hung.Status().Consensus.State == "follower" })

		// The reports that have queued up meanwhile are no reason to hand over.
		for _, e := range hung.Timeline(time.Time{}) {
			if strings.Contains(e.Text, "hands leadership over") {
				t.Errorf("%s: %s", e.Text, e.Cause)
			}
		}
	})
}

// Nodes whose disks are slow and always busy are not stalled, and serve observers.
func TestSlowDisksAreNotStalled(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		lost := sim.HoldLocks(t, c)
		sim.SlowSyncs(c, kithtest.Names(3), 500*time.Millisecond)
		defer sim.SlowSyncs(c, kithtest.Names(3), 0)
		defer sim.WriteFromManyCallers(t, c)()

		for range 600 {
			time.Sleep(100 * time.Millisecond)
			for _, n := range c.Nodes() {
				if s := n.Status().Consensus; s.Stalled > 0 {
					t.Fatalf("%s is stalled: %s", n.Name(), s.Problem)
				}
			}
		}
		if all := lost(); len(all) > 0 {
			t.Errorf("locks were lost: %q", all)
		}
	})
}

// Voters and observers count a voter as connected only while its Raft loop runs.
func TestSilentVoterIsNotConnected(t *testing.T) {
	long.Test(t)
	for name, fault := range map[string]func(*kithtest.Cluster, string){
		"paused":    (*kithtest.Cluster).Pause,
		"full disk": (*kithtest.Cluster).FillDisk,
	} {
		t.Run(name, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				silent := sim.NodeByRole(t, c, "follower")
				fault(c, silent.Name())
				sim.MustSet(t, sim.AwaitLeader(t, c), "k", "v")
				time.Sleep(8 * time.Second)

				for _, n := range sim.OtherNodes(c, silent) {
					s := n.Status().Consensus
					i := slices.IndexFunc(s.Members, func(m kith.ConsensusMember) bool { return m.Name == silent.Name() })
					if s.State != "learner" && s.Members[i].Connected {
						t.Errorf("the %s counts it as connected", s.State)
					}
				}
			})
		})
	}
}

func TestLearnerForgetsSilentLeader(t *testing.T) {
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		learner := sim.NodeByRole(t, c, "learner")
		for _, voter := range kithtest.Names(3) {
			c.PowerOff(voter)
		}

		_, err := learner.KV().Get(sim.WithTimeout(t, 4*time.Second), "k")
		sim.CheckError(t, "Get", err, kith.NotDone, kith.ErrNoQuorum, "not answering: alpha, bravo, charlie")
		if leader := learner.Status().Consensus.Leader; leader != "" {
			t.Errorf("it names %s as the leader", leader)
		}
	})
}

func TestStalledVoterKeepsNoConnectionsOfObservers(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		c.FillDisk(sim.NodeByRole(t, c, "follower").Name())
		sim.MustSet(t, sim.AwaitLeader(t, c), "k", "v")
		goroutines := func() int {
			var stacks bytes.Buffer
			pprof.Lookup("goroutine").WriteTo(&stacks, 2)
			return strings.Count(stacks.String(), ").serveObserver(")
		}

		time.Sleep(10 * time.Second)
		before := goroutines()
		time.Sleep(30 * time.Second)
		if after := goroutines(); before == 0 || after > before+2 {
			t.Errorf("the voters served %d connections, and %d half a minute later", before, after)
		}
	})
}

// Leadership does not move for a node without a vote. The other voters name it.
func TestStrandedNodesAreReported(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		leader, follower := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		before, cut := sim.Term(leader), []string{sim.NodeByRole(t, c, "learner").Name(), sim.NodeByRole(t, c, "observer").Name()}
		for _, name := range cut {
			c.CutBoth(leader.Name(), name)
		}

		time.Sleep(recoveryTime)
		if s := follower.Status().Consensus; s.Term != before || !slices.Equal(s.Stranded, cut) {
			t.Errorf("%d elections; %v are stranded, want %v", s.Term-before, s.Stranded, cut)
		}
		c.Heal()
		c.Await("no node is stranded", func() bool { return len(follower.Status().Consensus.Stranded) == 0 })
	})
}

// One voter keeps losing its link to whichever node leads.
func TestLeadershipSettles(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		flaky, before := sim.NodeByRole(t, c, "follower"), sim.Term(sim.AwaitLeader(t, c))
		for range 6 {
			c.CutBoth(sim.AwaitLeader(t, c).Name(), flaky.Name())
			time.Sleep(6 * time.Second)
			c.Heal()
			time.Sleep(4 * time.Second)
		}
		leader := sim.AwaitLeader(t, c)
		if n := sim.Term(leader) - before; n != 2 {
			t.Errorf("%d elections, want 2", n)
		}

		// A leader that cannot commit does not wait for the budget.
		c.DropLargePackets(leader.Name())
		if _, err := flaky.KV().Set(sim.WithTimeout(t, 10*time.Second), "k", sim.RandomBytes(10<<10)); err != nil {
			t.Error(err)
		}
	})
}

// Votes pass from a voter that stores nothing to a learner that does, and to no other.
func TestVotesFollowWork(t *testing.T) {
	long.Test(t)
	deafen := func(c *kithtest.Cluster, name string) {
		for _, n := range c.Nodes() {
			c.DropLargePackets(n.Name(), name)
		}
	}

	for _, test := range []struct {
		name  string
		apply func(*kithtest.Cluster)
		bytes int // of one write
		// The third voter in the end, and the verdicts of charlie and delta.
		want string
	}{
		{"stuck voter", func(c *kithtest.Cluster) { deafen(c, "charlie") }, 4000, "delta stuck works"},
		{"slow voter", func(c *kithtest.Cluster) { c.SlowLink("alpha", "charlie", 30_000) }, 1_000_000, "charlie lags works"},
		{"stuck learner", func(c *kithtest.Cluster) { deafen(c, "delta"); c.Kill("charlie") }, 0, "charlie silent stuck"},
	} {
		t.Run(test.name, func(t *testing.T) {
			opts := kithtest.Options{Conditions: sim.LAN, Logger: faultsLogger()}
			opts.Configure = func(_ string, cfg *kith.Config) { cfg.ReplaceAfter = 10 * time.Second }
			kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				if err := c.Node("alpha").TransferLeader(sim.WithTimeout(t, time.Minute), "alpha"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(2 * time.Second)
				test.apply(c)
				sim.MustSet(t, c.Node("alpha"), "k", string(sim.RandomBytes(test.bytes)))
				time.Sleep(25 * time.Second)

				leader := sim.AwaitLeader(t, c)
				members := leader.Status().Consensus.Members
				if got := sim.VoterNames(leader)[2] + " " + members[2].Verdict + " " + members[3].Verdict; got != test.want {
					t.Errorf("got %q, want %q", got, test.want)
				}
			})
		})
	}
}

// A follower that gets no entries stops renewing its session. So once the leader knows the cause, it
// must not wait for more than two reports.
func TestLeaderMovesSoonAfterLostPackets(t *testing.T) {
	long.Test(t)
	for seed := range uint64(6) {
		opts := kithtest.Options{Seed: seed + 1, Conditions: memnet.Conditions{Delay: time.Millisecond, Jitter: 3 * time.Millisecond}}
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			leader := sim.AwaitLeader(t, c)
			c.DropLargePackets(leader.Name(), sim.NodeByRole(t, c, "follower").Name())
			defer writeOnAllNodes(t, c)()

			time.Sleep(2 * time.Second)
			c.Await("the leader to find the broken link", func() bool {
				return slices.ContainsFunc(leader.Status().Consensus.Members, func(m kith.ConsensusMember) bool { return !m.Connected })
			})
			if time.Sleep(1200 * time.Millisecond); leader.Status().Consensus.State == "leader" {
				t.Errorf("seed %d: %s still leads", opts.Seed, leader.Name())
			}
		})
	}
}
