package api_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

func idleShard(ctx context.Context, _ *shard.Shard) error {
	<-ctx.Done()
	return nil
}

// runAllShards runs a worker until it has all shards of a set.
func runAllShards(t *testing.T, c *kithtest.Cluster, set *shard.Set) {
	t.Helper()
	sim.Must(t, set.CheckLimits())

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- set.Run(ctx, idleShard) }()

	c.Await("all shards to run", func() bool {
		status, err := set.Status()
		return err == nil && !slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Owner == "" })
	})
	stop()
	sim.Must(t, <-ended)
}

// Clients leak until the cluster refuses them. Doctor says so, and a node that starts then works.
func TestLeaksOfClientsSpareNodes(t *testing.T) {
	long.Test(t)
	for finding, tt := range map[string]struct {
		limits kith.Limits
		data   int
	}{
		"20 of 20 sessions":                {limits: kith.Limits{Sessions: 20}},
		`group "g" has 20 of 20`:           {limits: kith.Limits{QueueSlots: 20}},
		"locks, shards and sessions take ": {limits: kith.Limits{StateBytes: 1 << 20}, data: 1 << 19},
	} {
		kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			alpha := c.Node("alpha")
			sim.Must(t, alpha.SetLimits(t.Context(), tt.limits))
			c.Leave("charlie")

			for i, size := 0, tt.data+1; size > 0; i++ {
				client := alpha.Client(fmt.Sprint("leak-", i), time.Hour)
				defer client.Close()
				if _, err := client.Group("g").Join(t.Context(), group.Data(make([]byte, size))); err != nil {
					size /= 2
				}
			}

			charlie := c.Restart("charlie")
			sim.AwaitReady(t, c)
			if text := sim.FaultsText(sim.Diagnose(t, c, charlie)); strings.Count(text, finding) != 1 {
				t.Errorf("doctor does not say %q once: %s", finding, text)
			}

			runAllShards(t, c, charlie.Shards("work", 8))
			sim.MustAcquire(t, charlie, "job")
			_, err := charlie.Group("g").Join(t.Context())
			sim.Must(t, err)
		})
	}
}

func TestOldEventsGiveWay(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{KeyBytes: 16 << 10}))
		for i := range 100 {
			_, err := alpha.Event(fmt.Sprintf("%016000d", i)).Fire(t.Context())
			sim.Must(t, err)
		}
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{StateBytes: 1 << 20}))

		runAllShards(t, c, alpha.Shards("work", 8))
		if text := sim.FaultsText(sim.Diagnose(t, c, alpha)); strings.Contains(text, "state_bytes") {
			t.Errorf("doctor counts the events: %s", text)
		}
	})
}

// The keys are at their quota throughout.
func TestDrainMarksEndWithTheirNodes(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		sim.MustSet(t, alpha, "data", strings.Repeat("x", 2000))
		sim.Must(t, alpha.SetLimits(t.Context(), kith.Limits{StateBytes: 1024}))
		drain := func(n *kith.Node) string {
			sim.Must(t, n.Ready(sim.WithTimeout(t, time.Minute)))
			sim.Must(t, alpha.DrainShards(t.Context(), n.Name()))
			return n.Name()
		}

		c.Retire(drain(c.Add("retired")))
		c.Leave(drain(c.Add("listed")))
		c.Kill(drain(c.AddObserver("gone")))
		c.Leave(drain(c.AddObserver("returns")))
		time.Sleep(43 * time.Minute)
		c.Restart("returns")
		time.Sleep(5 * time.Minute)

		if drained, err := alpha.DrainedNodes(); !slices.Equal(drained, []string{"listed", "returns"}) {
			t.Errorf("drained: %v, %v", drained, err)
		}
	})
}
