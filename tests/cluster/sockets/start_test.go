package sockets_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport/zmtp"
)

// A SUB socket gets what a replica publishes right after its start.
func TestSubscriberHearsStartingNode(t *testing.T) {
	kithtest.Virtual(t, 3, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Hour)
		sub := connect(t, c, "alpha", zmtp.SUB)
		sim.Must(t, sub.Subscribe(ctx, ""))
		time.Sleep(time.Second)

		for round := range 3 {
			c.Leave("bravo")
			time.Sleep(5 * time.Second)
			sim.NoError(c.Restart("bravo").Publish(ctx, "started", fmt.Append(nil, round)))

			for _, want := range []string{`[kith.lost {"peer":"bravo","lost":0}]`, fmt.Sprintf("[started %d]", round)} {
				if got := fmt.Sprintf("%s", sim.NoError(sub.Receive(ctx))); got != want {
					t.Fatalf("got %s, want %s", got, want)
				}
			}
		}
	})
}

// A start waits for a distant node only if that has subscriptions.
func TestStartWaitsOnlyForSubscribers(t *testing.T) {
	kithtest.Virtual(t, 3, options(), func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Hour)
		const delay = 5 * time.Millisecond
		c.Network().SetPath(c.Addr("alpha"), c.Addr("bravo"), memnet.Conditions{Delay: delay})
		c.Network().SetPath(c.Addr("bravo"), c.Addr("alpha"), memnet.Conditions{Delay: delay})
		restart := func() (took time.Duration) {
			time.Sleep(time.Second)
			c.Leave("bravo")
			time.Sleep(5 * time.Second)
			begin := time.Now()
			c.Restart("bravo")
			return time.Since(begin)
		}

		if took := restart(); took > 4*delay {
			t.Errorf("without subscriptions, the start took %v", took)
		}

		sub := connect(t, c, "alpha", zmtp.SUB)
		sim.Must(t, sub.Subscribe(ctx, "started"))
		restart()
		sim.NoError(c.Node("bravo").Publish(ctx, "started", nil))
		sim.NoError(sub.Receive(sim.WithTimeout(t, time.Second)))
	})
}
