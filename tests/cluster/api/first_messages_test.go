package api_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// In a full mesh and in a fleet, each node publishes right after each has subscribed.
func TestPublicationRightAfterSubscribe(t *testing.T) {
	long.Test(t)
	for _, size := range []int{3, 7} {
		kithtest.Virtual(t, size, kithtest.Options{Conditions: memnet.Conditions{Delay: time.Millisecond}}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			names := kithtest.Names(size)
			first, last := names[0], names[size-1]

			check := func(subscriber, publisher string) {
				t.Helper()
				sub := sim.NoError(c.Node(subscriber).Subscribe("cache/", transport.Prefix()))
				defer sub.Close()
				sim.NoError(c.Node(publisher).Publish(t.Context(), "cache/users", nil))

				_, err := sub.Next(sim.WithTimeout(t, 10*time.Second))
				if _, lag := errors.AsType[*transport.LagError](err); err != nil && !lag {
					t.Errorf("%d nodes: %s has not heard of the publication of %s: %v", size, subscriber, publisher, err)
				}
			}
			for _, subscriber := range []string{first, last} {
				for _, publisher := range []string{first, names[1], last} {
					time.Sleep(5 * time.Second)
					check(subscriber, publisher)
				}

				c.Leave(subscriber)
				c.Restart(subscriber)
				check(subscriber, names[1])
			}

			time.Sleep(time.Minute)
			sub := sim.NoError(c.Node(last).Subscribe("cache/", transport.Prefix()))
			if _, err := sub.Next(sim.WithTimeout(t, 10*time.Second)); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%d nodes have been quiet, and a new subscription gets %v", size, err)
			}
		})
	}
}

// The program opens its database between Start and Handle.
func TestSendBeforeHandle(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("bravo")
		bravo := c.Restart("bravo")
		for _, subject := range []string{"order", "order", "unknown"} {
			sim.Must(t, c.Node("alpha").Send(t.Context(), "bravo", subject, nil))
		}

		time.Sleep(30 * time.Second)
		var handled atomic.Int64
		count := func(context.Context, transport.Message) (transport.Message, error) {
			handled.Add(1)
			return transport.Message{}, nil
		}
		sim.Must(t, bravo.Handle("order", count))

		time.Sleep(time.Minute)
		sim.Must(t, bravo.Handle("unknown", count))
		time.Sleep(time.Second)
		if dropped := bravo.MessageStats().Dropped; handled.Load() != 2 || dropped != 1 {
			t.Errorf("%d messages were handled, and %d dropped", handled.Load(), dropped)
		}
	})
}
