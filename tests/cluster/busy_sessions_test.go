package cluster_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

// perGoroutine is the scheduling delay that each computing goroutine causes on one processor.
const perGoroutine = 20 * time.Millisecond

func compute(c *kithtest.Cluster, goroutines int, nodes ...*kith.Node) {
	for _, n := range nodes {
		c.SetSchedulingDelay(n.Name(), time.Duration(goroutines)*perGoroutine)
	}
}

// computeMore raises the load to 128 goroutines in half a minute.
func computeMore(c *kithtest.Cluster, nodes ...*kith.Node) {
	for n := range 128 {
		compute(c, n+1, nodes...)
		time.Sleep(30 * time.Second / 128)
	}
}

// forBusyNodes runs a test for each choice of busy nodes among three voters.
func forBusyNodes(t *testing.T, test func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node)) {
	for name, part := range map[string][2]int{
		"leader": {0, 1}, "follower": {1, 2}, "leader and follower": {0, 2}, "followers": {1, 3}, "all": {0, 3},
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				awaitReady(t, c)
				leader := awaitLeader(t, c)
				test(t, c, append([]*kith.Node{leader}, otherNodes(c, leader)...)[part[0]:part[1]])
				c.Heal()
			})
		})
	}
}

func TestSuddenLoadCostsNothing(t *testing.T) {
	long.Test(t)
	forBusyNodes(t, func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node) {
		lost, leader := holdLocks(t, c), awaitLeader(t, c)
		term := leader.Status().Consensus.Term
		time.Sleep(1990 * time.Millisecond) // the last renewal is as old as it gets

		compute(c, 48, busy...)
		if time.Sleep(time.Minute); len(lost()) > 0 {
			t.Errorf("%v have lost their locks", lost())
		}
		if best := busy[0] != leader || len(busy) == 3; best && leader.Status().Consensus.Term != term {
			t.Error("there was an election, although no voter has more time than the leader")
		}
	})
}

// A late node learns of a new leader a delay after the others, and reads its answer a delay after that.
func TestSuddenLoadWhileLeaderChanges(t *testing.T) {
	long.Test(t)
	for age := time.Duration(0); age < time.Second; age += 200 * time.Millisecond {
		withVoters(t, sizeWithSpare, func(t *testing.T, c *kithtest.Cluster) {
			busy := append(addObservers(c, 1), nodeByRole(t, c, "learner"))
			lost, leader := holdLocks(t, c), awaitLeader(t, c)
			time.Sleep(time.Second + age)

			compute(c, 48, busy...)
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
	long.Test(t)
	forBusyNodes(t, func(t *testing.T, c *kithtest.Cluster, busy []*kith.Node) {
		lost := holdLocks(t, c)
		computeMore(c, busy...)
		if time.Sleep(time.Minute); len(lost()) > 0 {
			t.Errorf("%v have lost their locks", lost())
		}

		leader := awaitLeader(t, c)
		if d := leader.Status().Consensus.SchedulingDelay; d > 0 && len(busy) < 3 {
			t.Errorf("the leader runs %v late, and another voter has time", d)
		}
		if took := writeLatency(t, leader); len(busy) == 1 && took > perGoroutine {
			t.Errorf("the write of an idle node takes %v", took)
		}
	})
}

func TestLargeStepCostsOneSession(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		awaitReady(t, c)
		n := nodeByRole(t, c, "follower")
		first := sessionContext(t, n)

		compute(c, 250, c.Nodes()...)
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
			awaitReady(t, c)
			holder := awaitLeader(t, c)
			held := mustAcquire(t, holder, "job")
			computeMore(c, c.Nodes()...)
			c.Heal()
			time.Sleep(calm)

			cut := time.Now()
			c.Partition([]string{holder.Name()})
			if _, err := otherNodes(c, holder)[0].Lock("job").Acquire(t.Context()); err != nil {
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
		awaitReady(t, c)
		holder := nodeByRole(t, c, "follower")
		mustAcquire(t, holder, "job")
		computeMore(c, holder)

		killed := time.Now()
		c.Kill(holder.Name())
		if mustAcquire(t, c.Nodes()[0], "job"); time.Since(killed) > 100*time.Millisecond {
			t.Errorf("the takeover takes %v", time.Since(killed))
		}
	})
}

func TestConfigLimitsStretch(t *testing.T) {
	long.Test(t)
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
			awaitReady(t, c)
			n := nodeByRole(t, c, "follower")
			mustAcquire(t, n, "job")
			computeMore(c, n)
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
		awaitReady(t, c)
		lost, leader := holdLocks(t, c), awaitLeader(t, c)
		compute(c, 40, leader, otherNodes(c, leader)[0])
		if time.Sleep(time.Minute); len(lost()) > 0 || awaitLeader(t, c) != leader {
			t.Errorf("%s leads in place of %s, and %v have lost their locks", awaitLeader(t, c).Name(), leader.Name(), lost())
		}
		c.Heal()
	})
}

// A leader that waits for a majority confirms no renewal, so it must not end sessions either.
func TestSilentLeaderEndsNoSession(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		awaitReady(t, c)
		leader := awaitLeader(t, c)
		handle := newHandle(t, c, leader.Name(), 2*time.Second)
		before, _, err := handle.Renew(t.Context())
		if err != nil {
			t.Fatal(err)
		}

		compute(c, 1000, otherNodes(c, leader)...)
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
	kithtest.Virtual(t, 5, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		awaitReady(t, c)
		leader := awaitLeader(t, c)
		others, term := otherNodes(c, leader), leader.Status().Consensus.Term
		computeMore(c, others[:2]...)

		c.Kill(others[2].Name())
		if time.Sleep(30 * time.Second); leader.Status().Consensus.Term != term {
			t.Errorf("%s leads after an election", awaitLeader(t, c).Name())
		}
		c.Heal()
	})
}
