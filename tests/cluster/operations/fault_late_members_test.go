package operations_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
)

// growDelay raises the scheduling delay of the nodes to d in so many steps, one each second.
func growDelay(c *kithtest.Cluster, names []string, d time.Duration, steps int) {
	for i := range steps {
		for _, name := range names {
			c.SetSchedulingDelay(name, d*time.Duration(i+1)/time.Duration(steps))
		}
		time.Sleep(time.Second)
	}
}

// forbidFailures fails the test if a node sees another one fail before stop is called.
func forbidFailures(t *testing.T, c *kithtest.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, n := range c.Nodes() {
		wg.Go(func() {
			for view := range n.WatchMembers(ctx) {
				for _, change := range view.Changes {
					if change.Kind == membership.Failed {
						t.Errorf("%s sees %s as failed", n.Name(), change.Member.Name)
					}
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func TestLateMembersStayAlive(t *testing.T) {
	long.Costly(t)
	for _, load := range []struct {
		nodes, steps int
		delay        time.Duration
	}{
		{1, 1, 2 * time.Second},
		{3, 1, 2 * time.Second},
		{1, 30, 8 * time.Second},
		{3, 30, 8 * time.Second},
	} {
		t.Run(fmt.Sprintf("%d nodes by %v in %d steps", load.nodes, load.delay, load.steps), func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				defer forbidFailures(t, c)()

				// A probe can end in the half second that a node needs to notice its delay.
				growDelay(c, kithtest.Names(load.nodes), load.delay/time.Duration(load.steps), 1)
				unnoticed := make(map[[2]string]time.Duration)
				for _, n := range c.Nodes() {
					for _, m := range n.Members() {
						unnoticed[[2]string{n.Name(), m.Name}] = m.RTT
					}
				}

				growDelay(c, kithtest.Names(load.nodes), load.delay, load.steps)
				time.Sleep(time.Minute)
				for _, n := range c.Nodes() {
					for _, m := range n.Members() {
						if m.Unreachable || m.RTT > max(50*time.Millisecond, unnoticed[[2]string{n.Name(), m.Name}]) {
							t.Errorf("%s sees %s with the round trip %v, unreachable: %q", n.Name(), m.Name, m.RTT, m.Reason)
						}
					}
				}

				c.Heal()
				time.Sleep(10 * time.Second)
			})
		})
	}
}

// A refusal is certain, so a killed node gets no more time to refute its failure.
func TestLateMemberIsKilled(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		growDelay(c, []string{"charlie"}, 3*time.Second, 10)

		c.Kill("charlie")
		c.Await("a probe is refused", func() bool {
			return slices.ContainsFunc(c.Node("alpha").Members(), func(m membership.Member) bool {
				return m.Name == "charlie" && (m.Unreachable || m.Status == membership.StatusFailed)
			})
		})
		time.Sleep(7 * time.Second) // the rest of the longest probe, and the usual time to refute
		if got := c.Sees("alpha", "charlie"); got != membership.StatusFailed {
			t.Errorf("it is %v", got)
		}
	})
}

func TestLateMembersNoticeFailures(t *testing.T) {
	long.Test(t)
	for name, fail := range map[string]func(*kithtest.Cluster, string){
		"killed": (*kithtest.Cluster).Kill,
		"silent": (*kithtest.Cluster).PowerOff,
		"paused": (*kithtest.Cluster).Pause,
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				names := kithtest.Names(3)
				growDelay(c, names, time.Second, 10)

				fail(c, names[2])
				time.Sleep(time.Minute)
				if got := c.Sees(names[0], names[2]); got != membership.StatusFailed {
					t.Errorf("it is %v", got)
				}
			})
		})
	}
}
