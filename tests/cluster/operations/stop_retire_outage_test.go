package operations_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// Retire uses the part of the DrainTimeout that no work needs to wait for a majority.
func TestRetireOutlastsOutage(t *testing.T) {
	const drainTimeout = 30 * time.Second
	options := sim.Quietly()
	options.Configure = func(_ string, cfg *kith.Config) { cfg.DrainTimeout = drainTimeout }

	kithtest.Virtual(t, 4, options, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.Partition([]string{"alpha"})
		time.Sleep(10 * time.Second)

		defer time.AfterFunc(drainTimeout-5*time.Second, c.Heal).Stop()
		sim.Must(t, c.Node("alpha").Retire(t.Context()))
		c.Await("alpha's entry is gone", func() bool { return !sim.IsListed(c.Node("bravo"), "alpha") })
	})
}
