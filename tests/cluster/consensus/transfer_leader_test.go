package consensus_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// Any node can transfer leadership to any voter that answers. No write fails meanwhile.
func TestTransferLeader(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for ctx.Err() == nil {
				if _, err := c.Node("alpha").KV().Set(ctx, "writer", nil); err != nil && ctx.Err() == nil {
					t.Errorf("a write failed: %v", err)
				}
			}
		})
		leader := func(by *kith.Node) string { return by.Status().Consensus.Leader }
		for _, by := range c.Nodes() {
			for _, name := range []string{"alpha", "bravo", "charlie"} {
				if err := by.TransferLeader(sim.WithTimeout(t, 5*time.Second), name); err != nil || leader(by) != name {
					t.Errorf("%s transfers leadership to %s: %v, and %s leads", by.Name(), name, err, leader(by))
				}
				sim.MustSet(t, by, "leader", name)
			}
			before := leader(by)
			if err := by.TransferLeader(sim.WithTimeout(t, 5*time.Second), ""); err != nil || leader(by) == before {
				t.Errorf("%s transfers leadership from %s: %v, and %s leads", by.Name(), before, err, leader(by))
			}
		}
		alpha := c.Node("alpha")
		sim.CheckError(t, "to a learner", alpha.TransferLeader(sim.WithTimeout(t, 5*time.Second), "delta"), kith.NotDone, kv.ErrInvalid, "not a voter", "bravo")
		c.Kill("charlie")
		sim.AwaitLeader(t, c)
		c.Await("alpha to miss charlie", func() bool {
			for _, m := range alpha.Status().Consensus.Members {
				if m.Name == "charlie" {
					return !m.Connected
				}
			}
			return false
		})
		sim.CheckError(t, "to a dead voter", alpha.TransferLeader(sim.WithTimeout(t, 5*time.Second), "charlie"), kith.NotDone, transport.ErrUnreachable, "does not answer")
	})
}
