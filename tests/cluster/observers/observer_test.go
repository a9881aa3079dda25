package observers_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// registered returns the names of the observers in the state of n.
func registered(n *kith.Node) (names []string) {
	for _, o := range n.Status().Consensus.Observers {
		names = append(names, o.Name)
	}
	return names
}

func TestObserverHasTheWholeAPI(t *testing.T) {
	sim.WithObservers(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		sim.CheckCluster(t, c)

		one, other := observers[0], observers[1]
		held := sim.MustAcquire(t, one, "db")
		next := sim.AcquireAsync(t, t.Context(), other, "db")
		if queue := sim.LockQueue(t, c.Node("alpha"), "db"); queue[0].Node != "web-1" || queue[1].Node != "web-2" {
			t.Errorf("the queue is %+v", queue)
		}

		released := time.Now()
		sim.MustRelease(t, held)
		if got := <-next; got.Err != nil || got.Held.Token() <= held.Token() || got.At.Sub(released) > 5*time.Millisecond {
			t.Errorf("the waiter: %+v after %v", got, got.At.Sub(released))
		}

		s := one.Status().Consensus
		if s.State != "observer" || s.Leader != sim.AwaitLeader(t, c).Name() || s.Feeder != s.Leader || len(s.Members) != 3 || len(one.Peers().Peers) != 3 {
			t.Errorf("status: %+v; peers: %v", s, one.Peers())
		}
	})
}

func TestObserverOnRealSockets(t *testing.T) {
	c := kithtest.Start(t, 3, kithtest.Options{})
	sim.AwaitReady(t, c)
	observer := c.AddObserver("web")
	sim.CheckCluster(t, c)

	sim.MustAcquire(t, observer, "db")
	c.Retire("web")
	sim.MustAcquire(t, c.Node("alpha"), "db")
	if names := registered(c.Node("alpha")); len(names) > 0 {
		t.Errorf("observers after Retire: %v", names)
	}
}

// A change that a caller waits for is not paced; the others arrive within a tick or two.
func TestObserverGetsWhatItWaitsForAtOnce(t *testing.T) {
	sim.WithObservers(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		checkPacing(t, sim.AwaitLeader(t, c), observers[0], observers[1])
	})
}

// checkPacing checks two paced nodes, of which only the first has a watch.
func checkPacing(t *testing.T, leader, watching, idle *kith.Node) {
	t.Helper()
	var slowest time.Duration
	for round := range 10 {
		key := fmt.Sprint("key", round)
		sim.MustSet(t, leader, key, "v")
		sim.MustGet(t, watching, key)
		sim.MustGet(t, idle, key)
		deleted := sim.WatchDeletion(t, watching, key)
		time.Sleep(7 * time.Millisecond)

		began := time.Now()
		if _, err := leader.KV().Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
		if took, ok := deleted(began, time.Second); !ok || took > 3*time.Millisecond {
			t.Errorf("round %d: the watch saw the change after %v", round, took)
		}
		for len(sim.LocalKeys(t, idle, key)) > 0 && time.Since(began) < time.Second {
			time.Sleep(time.Millisecond)
		}
		slowest = max(slowest, time.Since(began))

		if took := sim.WriteLatency(t, idle); took > 4*time.Millisecond {
			t.Errorf("round %d: a write on %s took %v", round, idle.Name(), took)
		}
		sim.MustSet(t, leader, "read", key)
		if began = time.Now(); sim.MustGet(t, idle, "read") != key || time.Since(began) > 4*time.Millisecond {
			t.Errorf("round %d: a read on %s is stale, or took %v", round, idle.Name(), time.Since(began))
		}
	}

	if slowest < 10*time.Millisecond || slowest > 110*time.Millisecond {
		t.Errorf("changes without a caller took up to %v", slowest)
	}
}

func TestObserverCrashIsDetected(t *testing.T) {
	long.Test(t)
	for _, victims := range [][]string{{"web-1"}, {"web-1", "leader"}} {
		t.Run(strings.Join(victims, " and "), func(t *testing.T) {
			sim.WithObservers(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
				sim.MustAcquire(t, observers[0], "db")
				next := sim.AcquireAsync(t, t.Context(), observers[1], "db")
				time.Sleep(time.Minute)

				leader, killed := sim.AwaitLeader(t, c).Name(), time.Now()
				for _, name := range victims {
					c.Kill(strings.Replace(name, "leader", leader, 1))
				}
				limit := time.Duration(len(victims)*len(victims)) * 20 * time.Millisecond
				if got := <-next; got.Err != nil || got.At.Sub(killed) > limit {
					t.Errorf("the lock passed on after %v, want %v: %v", got.At.Sub(killed), limit, got.Err)
				}

				time.Sleep(time.Second)
				if names := registered(observers[1]); !slices.Equal(names, []string{"web-2"}) {
					t.Errorf("observers: %v", names)
				}
			})
		})
	}
}

// A silent observer keeps its lock for the TTL, and gives it up first (S11).
func TestSilentObserver(t *testing.T) {
	sim.WithObservers(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		lost := sim.RecordEnd(sim.MustAcquire(t, observers[0], "db").Context())
		next := sim.AcquireAsync(t, t.Context(), observers[1], "db")

		cut := time.Now()
		c.Partition([]string{"web-1"})
		got := <-next
		if got.Err != nil || !lost().Before(got.At) || got.At.Sub(cut) < kith.DefaultSessionTTL-time.Second {
			t.Errorf("lost after %v, passed on after %v: %v", lost().Sub(cut), got.At.Sub(cut), got.Err)
		}

		time.Sleep(2 * time.Second)
		if names := registered(observers[1]); !slices.Equal(names, []string{"web-2"}) {
			t.Errorf("observers after the end of the session: %v", names)
		}

		c.Heal()
		sim.CheckCluster(t, c)
		sim.MustAcquire(t, observers[0], "again")
	})
}

// A write whose result was on its way when the cluster forgot the observer takes effect once (S8).
func TestWriteOfForgottenObserver(t *testing.T) {
	long.Test(t)
	for name, snapshotBytes := range map[string]int64{"it reads the log": 0, "it needs a snapshot": 2 << 10} {
		t.Run(name, func(t *testing.T) {
			sim.WithObservers(t, 1, kithtest.Options{SnapshotBytes: snapshotBytes}, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
				leader := sim.AwaitLeader(t, c)
				for _, voter := range kithtest.Names(3) {
					c.Cut(voter, "web-1")
				}
				result := make(chan error, 1)
				go func() {
					_, err := observers[0].KV().Set(t.Context(), "once", []byte("first"))
					result <- err
				}()

				c.Await("the write", func() bool { return sim.KeyExists(t, leader, "once") })
				sim.MustSet(t, leader, "once", "second")
				c.Await("the removal", func() bool { return len(registered(leader)) == 0 })
				time.Sleep(time.Minute)
				for range 100 {
					sim.MustSet(t, leader, "filler", strings.Repeat("x", 200))
				}

				c.Heal()
				err := <-result
				if snapshotBytes == 0 && err != nil {
					t.Errorf("the log has the result: %v", err)
				} else if snapshotBytes > 0 {
					sim.CheckError(t, "write", err, kith.Unknown, kith.ErrUnknown, "forgotten the result")
				}
				if value := sim.MustGet(t, observers[0], "once"); value != "second" {
					t.Errorf("the write was repeated: %q", value)
				}
			})
		})
	}
}

func TestPausedObserverSlowsNoOtherNode(t *testing.T) {
	sim.WithObservers(t, 4, sim.Quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		leader := sim.AwaitLeader(t, c)
		before := sim.WriteLatency(t, observers[0])
		for _, paused := range observers[1:] {
			c.Pause(paused.Name())
		}

		value := string(sim.RandomBytes(256 << 10))
		for i := range 48 {
			sim.MustSet(t, leader, fmt.Sprint("large", i%4), value)
		}
		sim.MustGet(t, observers[0], "large0")
		if took := sim.WriteLatency(t, observers[0]); took > before+time.Millisecond {
			t.Errorf("a write took %v, and %v before the pause", took, before)
		}

		began := time.Now()
		if err := c.AddObserver("late").Ready(t.Context()); err != nil || time.Since(began) > 4*time.Second {
			t.Errorf("a new observer was ready after %v: %v", time.Since(began), err)
		}

		for _, paused := range observers[1:] {
			c.Resume(paused.Name())
		}
		sim.CheckCluster(t, c)
	})
}

func TestKillingHalfOfTheObservers(t *testing.T) {
	sim.WithObservers(t, 12, sim.Quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		held := make(map[string]context.Context)
		for _, n := range c.Nodes() {
			held[n.Name()] = sim.MustAcquire(t, n, "lock-"+n.Name()).Context()
		}

		killed := time.Now()
		for _, n := range observers[:6] {
			c.Kill(n.Name())
		}
		for _, n := range observers[:6] {
			sim.MustAcquire(t, observers[6], "lock-"+n.Name())
		}
		if took := time.Since(killed); took > 50*time.Millisecond {
			t.Errorf("their locks passed on after %v", took)
		}

		time.Sleep(3 * kith.DefaultSessionTTL)
		for _, n := range c.Nodes() {
			if err := context.Cause(held[n.Name()]); err != nil {
				t.Errorf("%s has lost its lock: %v", n.Name(), err)
			}
		}
	})
}

func TestObserverOutlivesAllVoters(t *testing.T) {
	long.Test(t)
	for _, paused := range []bool{false, true} {
		t.Run(fmt.Sprint("paused=", paused), func(t *testing.T) {
			opts := sim.Quietly()
			opts.Configure = func(_ string, cfg *kith.Config) {
				if cfg.Observer {
					cfg.Join = "voters:8318"
				}
			}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				c.Network().SetName("voters", c.Addr("alpha"))
				observer := c.AddObserver("web")
				held := sim.MustAcquire(t, observer, "db")
				if paused {
					c.Pause("web")
				}

				for _, name := range kithtest.Names(3) {
					if err := c.Add("new-" + name).Ready(t.Context()); err != nil {
						t.Fatal(err)
					}
					c.Retire(name)
				}
				c.Network().SetName("voters", c.Addr("new-bravo"))
				c.Resume("web")

				sim.CheckCluster(t, c)
				c.Await("the new list", func() bool { _, err := observer.Peers().Get("alpha"); return err != nil })
				if err := context.Cause(held.Context()); err != nil && !paused {
					t.Errorf("it has lost its lock: %v", err)
				}
			})
		})
	}
}

// Voters that have all lost their disks do not form the cluster again beside its observers: tokens would
// begin again.
func TestObserversPreventAnotherBootstrap(t *testing.T) {
	long.Test(t)
	sim.WithObservers(t, 1, sim.Quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
			c.Wipe(name)
		}
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}

		time.Sleep(time.Minute)
		for _, n := range c.Nodes() {
			if _, err := n.KV().Set(sim.WithTimeout(t, time.Second), "k", nil); err == nil {
				t.Errorf("%s serves", n.Name())
			}
		}
	})
}

func TestObserverHaltsBesideAnotherCluster(t *testing.T) {
	sim.WithObservers(t, 1, sim.Quietly(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		sim.MustSet(t, observers[0], "k", "of the first cluster")
		c.Partition([]string{"web-1"})
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
			c.Wipe(name)
		}
		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		sim.MustSet(t, c.Node("alpha"), "k", "of the second cluster")

		c.Heal()
		sim.AwaitProblem(t, c, observers[0], "restart this observer")
		if _, err := observers[0].KV().Get(t.Context(), "k"); !errors.Is(err, kith.ErrStateLost) || errors.Is(err, kv.ErrNotFound) {
			t.Errorf("a read: %v", err)
		}

		c.Kill("web-1")
		if value := sim.MustGet(t, c.Restart("web-1"), "k"); value != "of the second cluster" {
			t.Errorf("after its restart it reads %q", value)
		}
	})
}

// An observer that gives up silent connections has not crashed, even if a firewall refuses the probes.
func TestObserverBehindOneWayFirewall(t *testing.T) {
	opts, networks := sim.RefusingNetworks(sim.TrustRefusals)
	sim.WithObservers(t, 1, opts, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		lost := sim.RecordEnd(sim.MustAcquire(t, observers[0], "db").Context())
		next := sim.AcquireAsync(t, t.Context(), c.Node("alpha"), "db")
		time.Sleep(1900 * time.Millisecond)

		for _, voter := range kithtest.Names(3) {
			networks(voter).Refuse(observers[0].Self().ControlEndpoint(), syscall.ECONNREFUSED)
			c.Cut(voter, "web-1")
		}
		if got := <-next; got.Err != nil || !lost().Before(got.At) {
			t.Errorf("the lock passed on %v before its holder stopped: %v", lost().Sub(got.At), got.Err)
		}
	})
}

// The cluster forgets an observer that seems to have crashed, but not that it has said so (S12).
func TestForgedRefusalsOfObserverAreRecorded(t *testing.T) {
	long.Test(t)
	opts, networks := sim.RefusingNetworks(sim.TrustRefusals)
	sim.WithObservers(t, 1, opts, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		sim.MustAcquire(t, observers[0], "db")
		time.Sleep(time.Second)
		for _, voter := range kithtest.Names(3) {
			networks(voter).Refuse(observers[0].Self().ControlEndpoint(), syscall.ECONNREFUSED)
			networks("web-1").Refuse(c.Node(voter).Self().ControlEndpoint(), syscall.ECONNREFUSED)
		}

		time.Sleep(time.Second)
		if names := registered(c.Node("alpha")); len(names) > 0 {
			t.Fatalf("it was not taken for crashed: %v", names)
		}

		time.Sleep(5 * time.Minute)
		for _, voter := range kithtest.Names(3) {
			networks(voter).Accept(observers[0].Self().ControlEndpoint())
			networks("web-1").Accept(c.Node(voter).Self().ControlEndpoint())
		}
		c.Await("the record", func() bool { return c.Node("alpha").Status().Consensus.RefusalsForged })
	})
}
