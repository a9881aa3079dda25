package api_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// forBusyNodes runs a test for each choice of busy nodes among three voters.
func forBusyNodes(t *testing.T, test func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node)) {
	for name, part := range map[string][2]int{
		"leader": {0, 1}, "follower": {1, 2}, "leader and follower": {0, 2}, "followers": {1, 3}, "all": {0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				leader := sim.AwaitLeader(t, c)
				test(t, c, append([]*kith.Node{leader}, sim.OtherNodes(c, leader)...)[part[0]:part[1]])
				c.Heal()
			})
		})
	}
}

func TestSuddenLoadCostsNothing(t *testing.T) {
	long.Costly(t)
	// The load begins at several moments between two of the leader's checks of its majority.
	for wait := time.Duration(0); wait < 500*time.Millisecond; wait += 125 * time.Millisecond {
		forBusyNodes(t, func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node) {
			time.Sleep(wait)
			lost, leader := sim.HoldLocks(t, c), sim.AwaitLeader(t, c)
			term := leader.Status().Consensus.Term
			time.Sleep(1990 * time.Millisecond) // the last renewal is as old as it gets

			sim.Compute(c, 48, busy...)
			if time.Sleep(time.Minute); len(lost()) > 0 {
				t.Errorf("%v have lost their locks", lost())
			}
			if best := busy[0] != leader || len(busy) == 3; best && leader.Status().Consensus.Term != term {
				t.Error("there was an election, although no voter has more time than the leader")
			}
		})
	}
}

// A late node learns of a new leader a delay after the others, and reads its answer a delay after that.
func TestSuddenLoadWhileLeaderChanges(t *testing.T) {
	long.Costly(t)
	for age := time.Duration(0); age < time.Second; age += 200 * time.Millisecond {
		sim.WithVoters(t, sim.SizeWithSpare, func(t *testing.T, c *kithtest.Cluster) {
			busy := append(sim.AddObservers(c, 1), sim.NodeByRole(t, c, "learner"))
			lost, leader := sim.HoldLocks(t, c), sim.AwaitLeader(t, c)
			time.Sleep(time.Second + age)

			sim.Compute(c, 48, busy...)
			for _, n := range busy { // their renewals wait, as at a leader that is late too
				c.Cut(n.Name(), leader.Name())
			}
			time.Sleep(1900 * time.Millisecond)
			if err := leader.TransferLeader(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			if time.Sleep(10 * time.Second); len(lost()) > 0 {
				t.Errorf("%v after a renewal: %v have lost their locks", age, lost())
			}
			c.Heal()
		})
	}
}

func TestGrowingLoadCostsNothing(t *testing.T) {
	long.Costly(t)
	forBusyNodes(t, func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node) {
		lost := sim.HoldLocks(t, c)
		sim.ComputeMore(c, busy...)
		if time.Sleep(time.Minute); len(lost()) > 0 {
			t.Errorf("%v have lost their locks", lost())
		}

		leader := sim.AwaitLeader(t, c)
		if d := leader.Status().Consensus.SchedulingDelay; d > 0 && len(busy) < 3 {
			t.Errorf("the leader runs %v late, and another voter has time", d)
		}
		if took := sim.WriteLatency(t, leader); len(busy) == 1 && took > sim.PerGoroutine {
			t.Errorf("the write of an idle node takes %v", took)
		}
	})
}

func TestLargeStepCostsOneSession(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		n := sim.NodeByRole(t, c, "follower")
		first := sim.SessionContext(t, n)

		sim.Compute(c, 250, c.Nodes()...)
		<-first.Done()
		if err := context.Cause(first); !errors.Is(err, kith.ErrSessionEnded) || !strings.Contains(err.Error(), "processors busy") {
			t.Errorf("the session has ended with: %v", err)
		}

		held, err := n.Lock("again").Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if time.Sleep(3 * time.Minute); held.Context().Err() != nil {
			t.Errorf("the next session has ended too: %v", context.Cause(held.Context()))
		}
		c.Heal()
	})
}

// The holder leads, so its successor knows only the TTL in the log.
func TestStretchedHolderStopsFirst(t *testing.T) {
	long.Test(t)
	for calm := 20 * time.Second; calm <= 2*time.Minute; calm += 25 * time.Second {
		kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			holder := sim.AwaitLeader(t, c)
			held := sim.MustAcquire(t, holder, "job")
			sim.ComputeMore(c, c.Nodes()...)
			c.Heal()
			time.Sleep(calm)

			cut := time.Now()
			c.Partition([]string{holder.Name()})
			if _, err := sim.OtherNodes(c, holder)[0].Lock("job").Acquire(t.Context()); err != nil {
				t.Fatal(err)
			}
			if held.Context().Err() == nil {
				t.Errorf("%v after the load, the lock has two holders", calm)
			}
			if took := time.Since(cut); calm == 2*time.Minute && took >= 2*kith.DefaultSessionTTL {
				t.Errorf("%v after the load, the takeover takes %v", calm, took)
			}
		})
	}
}

func TestKilledHolderWithStretchedSession(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		holder := sim.NodeByRole(t, c, "follower")
		sim.MustAcquire(t, holder, "job")
		sim.ComputeMore(c, holder)

		killed := time.Now()
		c.Kill(holder.Name())
		if sim.MustAcquire(t, c.Nodes()[0], "job"); time.Since(killed) > 100*time.Millisecond {
			t.Errorf("the takeover takes %v", time.Since(killed))
		}
	})
}

func TestConfigLimitsStretch(t *testing.T) {
	long.Costly(t)
	for name, test := range map[string]struct{ ttl, election, longest, want time.Duration }{
		"default":          {want: kith.DefaultLongestSessionTTL},
		"TTL":              {ttl: 20 * time.Second},
		"election timeout": {election: kith.DefaultElectionTimeout},
		"longest TTL":      {ttl: 8 * time.Second, longest: 30 * time.Second, want: 30 * time.Second},
	} {
		configure := func(_ string, cfg *kith.Config) {
			cfg.SessionTTL, cfg.ElectionTimeout, cfg.LongestSessionTTL = test.ttl, test.election, test.longest
		}
		kithtest.Virtual(t, 3, kithtest.Options{Configure: configure}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			n := sim.NodeByRole(t, c, "follower")
			sim.MustAcquire(t, n, "job")
			sim.ComputeMore(c, n)
			if time.Sleep(20 * time.Second); n.Status().Consensus.StretchedTTL != test.want {
				t.Errorf("%s: the session has stretched to %v, want %v", name, n.Status().Consensus.StretchedTTL, test.want)
			}
			c.Heal()
		})
	}
}

// An election through a late voter would outlast sessions that cannot stretch.
func TestBusyLeaderStaysForFixedSessions(t *testing.T) {
	long.Test(t)
	configure := func(_ string, cfg *kith.Config) { cfg.SessionTTL = kith.DefaultSessionTTL }
	kithtest.Virtual(t, 3, kithtest.Options{Configure: configure}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lost, leader := sim.HoldLocks(t, c), sim.AwaitLeader(t, c)
		sim.Compute(c, 40, leader, sim.OtherNodes(c, leader)[0])
		if time.Sleep(time.Minute); len(lost()) > 0 || sim.AwaitLeader(t, c) != leader {
			t.Errorf("%s leads in place of %s, and %v have lost their locks", sim.AwaitLeader(t, c).Name(), leader.Name(), lost())
		}
		c.Heal()
	})
}

// A leader that waits for a majority confirms no renewal, so it must not end sessions either.
func TestSilentLeaderEndsNoSession(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leader := sim.AwaitLeader(t, c)
		handle := newHandle(t, c, leader.Name(), 2*time.Second)
		before, _, err := handle.Renew(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		sim.Compute(c, 1000, sim.OtherNodes(c, leader)...)
		time.Sleep(3 * time.Second)
		c.Heal()
		time.Sleep(time.Second)
		if after, _, err := handle.Renew(t.Context()); after != before {
			t.Errorf("session %d has replaced %d: %v", after, before, err)
		}
	})
}

// The majority of a punctual leader needs a late voter after the crash of a punctual one.
func TestLeaderAdaptsWhenFastVoterCrashes(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 5, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		leader := sim.AwaitLeader(t, c)
		others, term := sim.OtherNodes(c, leader), leader.Status().Consensus.Term
		sim.ComputeMore(c, others[:2]...)

		c.Kill(others[2].Name())
		if time.Sleep(30 * time.Second); leader.Status().Consensus.Term != term {
			t.Errorf("%s leads after an election", sim.AwaitLeader(t, c).Name())
		}
		c.Heal()
	})
}
