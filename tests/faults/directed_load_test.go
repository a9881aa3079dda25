package faults_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// behindSlowLinks runs fn with a node of each role whose links carry 200 kB/s. burst writes what
// takes that node 20 s to receive.
func behindSlowLinks(t *testing.T, fn func(t *testing.T, leader, slow *kith.Node, burst func())) {
	long.Test(t)
	for _, role := range []string{"follower", "learner", "observer"} {
		t.Run(role, func(t *testing.T) {
			withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
				leader, slow := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, role)
				for _, n := range sim.OtherNodes(c, slow) {
					c.SlowLink(n.Name(), slow.Name(), 200_000)
				}

				fn(t, leader, slow, func() {
					for range 8 {
						sim.MustSet(t, leader, "import", string(sim.RandomBytes(500_000)))
					}
				})
			})
		})
	}
}

// Neither the writes of others nor their waiting for its lock concern a holder.
func TestBurstCostsNoLock(t *testing.T) {
	behindSlowLinks(t, func(t *testing.T, leader, slow *kith.Node, burst func()) {
		held, before := sim.MustAcquire(t, slow, "job"), sim.Term(leader)
		burst()
		go slow.KV().Set(t.Context(), "own", nil)

		if _, err := leader.Lock("job").Acquire(sim.WithTimeout(t, 15*time.Second)); err == nil {
			t.Error("the lock has passed on")
		}
		if slow.Status().Consensus.Behind == 0 {
			t.Error("the node is not behind")
		}

		time.Sleep(15 * time.Second)
		if err := context.Cause(held.Context()); err != nil || sim.Term(leader) != before {
			t.Errorf("the lock: %v; %d elections", err, sim.Term(leader)-before)
		}
	})
}

func TestGrantInBacklogPassesOn(t *testing.T) {
	behindSlowLinks(t, func(t *testing.T, leader, slow *kith.Node, burst func()) {
		held := sim.MustAcquire(t, leader, "job")
		go slow.Lock("job").Acquire(t.Context())
		time.Sleep(time.Second)
		if n := len(sim.LockQueue(t, leader, "job")); n != 2 {
			t.Fatalf("the queue has %d slots", n)
		}

		burst()
		if err := held.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := leader.Lock("job").Acquire(sim.WithTimeout(t, 12*time.Second)); err != nil {
			t.Errorf("the lock is neither in use nor free: %v", err)
		}
	})
}

// Writes wait for ten seconds behind one large value. That is reported, and is no node's fault.
func TestOverloadLeavesNodesReady(t *testing.T) {
	long.Test(t)
	withRoles(t, func(t *testing.T, c *kithtest.Cluster) {
		leader, lost := sim.AwaitLeader(t, c), sim.HoldLocks(t, c)
		before, value := sim.Term(leader), sim.RandomBytes(10*narrowLink)
		for _, n := range c.Nodes() {
			slowLinksTo(c, n.Name(), narrowLink)
		}

		var writers sync.WaitGroup
		writers.Go(func() { leader.KV().Set(t.Context(), "bulk", value) })
		time.Sleep(time.Second)
		for _, n := range c.Nodes() {
			writers.Go(func() { n.KV().Set(t.Context(), "small", nil) })
			writers.Go(func() {
				time.Sleep(7 * time.Second)
				if !n.Status().Consensus.Overloaded {
					t.Errorf("%s reports no overload", n.Name())
				}
				if err := n.CheckReady(sim.WithTimeout(t, 5*time.Second)); err != nil {
					t.Errorf("%s: %v", n.Name(), err)
				}
			})
		}
		writers.Wait()

		c.Await("the overload ends", func() bool { return !leader.Status().Consensus.Overloaded })
		if all := lost(); len(all) > 0 || sim.Term(leader) != before {
			t.Errorf("%d elections; lost locks: %q", sim.Term(leader)-before, all)
		}
	})
}
