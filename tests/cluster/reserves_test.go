package cluster_test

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
)

func idleShard(ctx context.Context, _ *shard.Shard) error {
	<-ctx.Done()
	return nil
}

// runAllShards runs a worker until it has all shards of a set.
func runAllShards(t *testing.T, c *kithtest.Cluster, set *shard.Set) {
	t.Helper()
	must(t, set.CheckLimits())

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- set.Run(ctx, idleShard) }()

	c.Await("all shards to run", func() bool {
		status, err := set.Status()
		return err == nil && !slices.ContainsFunc(status.Shards, func(i shard.Info) bool { return i.Owner == "" })
	})
	stop()
	must(t, <-ended)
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
			awaitReady(t, c)
			alpha := c.Node("alpha")
			must(t, alpha.SetLimits(t.Context(), tt.limits))
			c.Leave("charlie")

			for i, size := 0, tt.data+1; size > 0; i++ {
				client := alpha.Client(fmt.Sprint("leak-", i), time.Hour)
				defer client.Close()
				if _, err := client.Group("g").Join(t.Context(), group.Data(make([]byte, size))); err != nil {
					size /= 2
				}
			}

			charlie := c.Restart("charlie")
			awaitReady(t, c)
			if text := faultsText(diagnose(t, c, charlie)); strings.Count(text, finding) != 1 {
				t.Errorf("doctor does not say %q once: %s", finding, text)
			}

			runAllShards(t, c, charlie.Shards("work", 8))
			mustAcquire(t, charlie, "job")
			_, err := charlie.Group("g").Join(t.Context())
			must(t, err)
		})
	}
}

func TestOldEventsGiveWay(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		must(t, alpha.SetLimits(t.Context(), kith.Limits{KeyBytes: 16 << 10}))
		for i := range 100 {
			_, err := alpha.Event(fmt.Sprintf("%016000d", i)).Fire(t.Context())
			must(t, err)
		}
		must(t, alpha.SetLimits(t.Context(), kith.Limits{StateBytes: 1 << 20}))

		runAllShards(t, c, alpha.Shards("work", 8))
		if text := faultsText(diagnose(t, c, alpha)); strings.Contains(text, "state_bytes") {
			t.Errorf("doctor counts the events: %s", text)
		}
	})
}

// The keys are at their quota throughout.
func TestDrainMarksEndWithTheirNodes(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		alpha := c.Node("alpha")
		mustSet(t, alpha, "data", strings.Repeat("x", 2000))
		must(t, alpha.SetLimits(t.Context(), kith.Limits{StateBytes: 1024}))
		drain := func(n *kith.Node) string {
			must(t, n.Ready(withTimeout(t, time.Minute)))
			must(t, alpha.DrainShards(t.Context(), n.Name()))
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
