package observers_test

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

var (
	fleetSize  = flag.Int("fleet.size", 30, "the largest fleet of TestFleetTrafficIsLinear has `n` nodes")
	fleetChurn = flag.Int("fleet.churn", 90, "TestFleetForgetsDepartures has `n` joins and departures")
)

// Learners beyond the spare ones are paced like observers, and one of them still takes a free vote.
func TestManyLearners(t *testing.T) {
	long.Costly(t)
	opts := sim.Quietly()
	opts.Conditions = sim.LAN
	kithtest.Virtual(t, 12, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(15 * time.Second)

		nodes := c.Nodes()
		for _, m := range nodes[11].Status().Consensus.Members {
			if m.Name != nodes[11].Name() && m.Connected != m.Voter {
				t.Errorf("a learner has this member: %+v", m)
			}
		}
		checkPacing(t, sim.AwaitLeader(t, c), nodes[10], nodes[11])

		held := sim.MustAcquire(t, nodes[11], "db")
		for _, n := range nodes[:7] {
			c.Leave(n.Name())
		}
		sim.CheckCluster(t, c)
		if s := nodes[11].Status().Consensus; s.State == "learner" || held.Context().Err() != nil {
			t.Errorf("the last of five nodes is a %s; its lock: %v", s.State, context.Cause(held.Context()))
		}
	})
}

// traffic is what a fleet sends in a second on the control ports, divided by its nodes.
type traffic struct{ writes, bytes float64 }

// TestFleetTrafficIsLinear: each node holds a session, and a voter writes 20 times per second.
func TestFleetTrafficIsLinear(t *testing.T) {
	long.Costly(t)
	for _, role := range []string{"observers", "learners"} {
		t.Run(role, func(t *testing.T) {
			sizes := []int{12}
			for _, size := range []int{30, 100, 300, 1000} {
				if size <= *fleetSize && (role == "observers" || size <= kith.MaxPeers) {
					sizes = append(sizes, size)
				}
			}

			var smaller traffic
			for i, size := range sizes {
				each := fleetTraffic(t, role, size)
				t.Logf("%d nodes: %.1f writes and %.0f bytes per node and second", size, each.writes, each.bytes)
				if i > 0 && (each.writes > 1.3*smaller.writes || each.bytes > 1.3*smaller.bytes) {
					t.Errorf("with %d nodes each causes %+v, with %d only %+v", size, each, sizes[i-1], smaller)
				}
				smaller = each
			}
		})
	}
}

func fleetTraffic(t *testing.T, role string, size int) (each traffic) {
	listed := size
	if role == "observers" {
		listed = 3
	}

	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true } // TLS is most of the test's time
	kithtest.Virtual(t, listed, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AddObservers(c, size-listed)
		sim.AwaitReady(t, c)
		for _, n := range c.Nodes() {
			sim.SessionContext(t, n)
		}
		time.Sleep(20*time.Second + time.Duration(size)*400*time.Millisecond) // for the news of the start to spread

		const seconds = 10
		leader, before, writes := sim.AwaitLeader(t, c), c.Network().Stats(), c.Network().StreamWrites()
		for range 20 * seconds {
			sim.MustSet(t, leader, "k", "v")
			time.Sleep(time.Second / 20)
		}

		after, per := c.Network().Stats(), float64(size*seconds)
		each.writes = float64(after.PacketsSent-before.PacketsSent+c.Network().StreamWrites()-writes) / per
		each.bytes = float64(after.PacketBytesSent+after.StreamBytesSent-before.PacketBytesSent-before.StreamBytesSent) / per
	})
	return each
}

// profileRate is the average number of bytes between two samples of the heap profile.
const profileRate = 16 << 10

// TestFleetDiesAtOnce: three voters would need minutes to probe all those observers in turn, and would
// notice the death of one of their own no sooner.
func TestFleetDiesAtOnce(t *testing.T) {
	long.Test(t)
	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AddObservers(c, 60)
		sim.AwaitReady(t, c)
		for _, n := range c.Nodes()[:3] {
			c.Await("gossip to know all", func() bool { return len(n.Members()) == 63 })
		}

		for i, o := range c.Nodes()[3:] {
			[]func(string){c.Kill, c.PowerOff}[i%2](o.Name())
		}
		time.Sleep(30 * time.Second)
		for _, n := range c.Nodes() {
			if members := n.Members(); len(members) != 3 {
				t.Errorf("%s still has %d members", n.Name(), len(members))
			}
		}

		c.PowerOff("bravo")
		time.Sleep(30 * time.Second)
		if m, _ := (membership.View{Members: c.Node("alpha").Members()}).Find("bravo"); m.Status != membership.StatusFailed {
			t.Errorf("bravo is %v", m.Status)
		}
	})
}

// A node that has missed the replacement of an observer finds its former address silent. That says
// nothing about the observer that has the name now.
func TestSuccessorIsNotDeclaredFailed(t *testing.T) {
	long.Test(t)
	opts := sim.Quietly()
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AddObservers(c, 20)
		c.AddObserver("web")
		late := c.AddObserver("late")
		time.Sleep(40 * time.Second)

		isolate := func() { c.Network().Isolate(c.Addr(late.Name())) }
		isolate()
		c.Retire("web")
		time.Sleep(6 * time.Second)
		successor := c.AddObserver("web")
		isolate()
		time.Sleep(4 * time.Second)
		c.Heal()

		// Gossip itself may spread a suspicion, which the successor refutes in time.
		for view := range c.Node("alpha").WatchMembers(sim.WithTimeout(t, 40*time.Second)) {
			if _, found := view.Find(successor.Name()); !found {
				t.Fatalf("alpha has lost the successor: %+v", view.Changes)
			}
		}
	})
}

// TestFleetForgetsDepartures: observers with ever new names and addresses leave, crash or lose power.
func TestFleetForgetsDepartures(t *testing.T) {
	long.Costly(t)
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = profileRate

	opts := sim.Quietly()
	opts.SnapshotBytes = 32 << 10
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		witness := c.AddObserver("witness")
		sim.AwaitReady(t, c)

		joined := 0
		churn := func(n int) (heap uint64, snapshot int) {
			for range n {
				joined++
				name := fmt.Sprint("web-", joined)
				sim.SessionContext(t, c.AddObserver(name))
				[]func(string){c.Retire, c.Kill, c.PowerOff}[joined%3](name)
			}
			c.Await("all lists to forget them", func() bool { return len(registered(witness)) == 1 && len(witness.Members()) == 4 })
			time.Sleep(2 * time.Minute)

			var backup bytes.Buffer
			if err := witness.Backup(t.Context(), &backup); err != nil {
				t.Fatal(err)
			}
			return heapOfNodes(), backup.Len()
		}

		heapBefore, snapshotBefore := churn(*fleetChurn / 3)
		more := *fleetChurn - joined
		heap, snapshot := churn(more)
		t.Logf("after %d more: heap %d to %d KiB, snapshot %d to %d bytes", more, heapBefore>>10, heap>>10, snapshotBefore, snapshot)

		if limit := heapBefore + boundedGrowth; heap > limit || snapshot > snapshotBefore+64 {
			t.Errorf("the heap may have %d KiB, and the snapshot must not grow", limit>>10)
		}
	})
}

// boundedGrowth is what the lists of four nodes take that fill up slowly and have a limit: their
// timelines, and the addresses that their listeners prefer.
const boundedGrowth = 2 << 20

// heapOfNodes estimates the memory in use from the heap profile, without what the simulation has
// allocated: it remembers each host, and a path for each pair of hosts that have ever met.
func heapOfNodes() uint64 {
	runtime.GC()
	runtime.GC()
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, n+1024)
	n, _ = runtime.MemProfile(records, false)

	var total float64
	for _, r := range records[:n] {
		if r.InUseObjects() > 0 && !slices.ContainsFunc(r.Stack(), isSimulation) {
			size := float64(r.InUseBytes()) / float64(r.InUseObjects())
			total += float64(r.InUseBytes()) / (1 - math.Exp(-size/profileRate)) // the chance of being sampled
		}
	}
	return uint64(total)
}

// isSimulation reports whether pc is in the simulated disks or network.
func isSimulation(pc uintptr) bool {
	name := runtime.FuncForPC(pc).Name()
	return strings.Contains(name, "/kithtest/mem")
}
