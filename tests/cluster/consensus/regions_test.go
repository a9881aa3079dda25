package consensus_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/transport"
)

// regions is a cluster of three regions with three nodes each.
type regions struct {
	*kithtest.Cluster
	t     *testing.T
	names []string
}

func (r regions) of(name string) int { return slices.Index(r.names, name) / 3 }

// rtt returns the round trip between two nodes, without jitter.
func (r regions) rtt(a, b string) time.Duration {
	return time.Millisecond * [3][3]time.Duration{{1, 30, 140}, {30, 1, 120}, {140, 120, 1}}[r.of(a)][r.of(b)]
}

// callNearest makes calls from a node, and returns how many of them a region has answered.
func (r regions) callNearest(from, subject string, calls, region int) (answered int) {
	r.t.Helper()
	for range calls {
		reply, err := r.Node(from).Call(r.t.Context(), subject, nil, transport.Nearest())
		if err != nil {
			r.t.Fatal(err)
		}
		if r.of(reply.Peer) == region {
			answered++
		}
	}
	return answered
}

// TestThreeRegions: coordinates estimate round trips, and Nearest keeps calls in their region.
func TestThreeRegions(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 9, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		r := regions{Cluster: c, t: t, names: kithtest.Names(9)}
		var callers []string
		for i, a := range r.names {
			for _, b := range r.names {
				delay := r.rtt(a, b) / 2
				c.Network().SetPath(c.Addr(a), c.Addr(b), memnet.Conditions{Delay: delay, Jitter: delay / 10})
			}

			if i%3 == 0 { // it has no handler, so that its calls must leave it
				callers = append(callers, a)
				continue
			}
			err := c.Node(a).Handle("f", func(context.Context, transport.Message) (transport.Message, error) {
				return transport.Message{}, nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		c.AwaitAlive()
		time.Sleep(time.Minute)

		for _, a := range r.names {
			for _, b := range r.names {
				want := r.rtt(a, b)
				got, err := c.Node("alpha").EstimateRTT(a, b)
				if err != nil || (got-want).Abs() > 15*time.Millisecond+want/4 {
					t.Errorf("%s to %s: %v, %v; want about %v", a, b, got, err, want)
				}
			}
		}

		const rounds = 100
		local := 0
		for range rounds {
			for _, from := range callers {
				local += r.callNearest(from, "f", 1, r.of(from))
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("%d of %d calls stayed in their region", local, rounds*len(callers))
		if local*100 < 95*rounds*len(callers) {
			t.Error("that is less than 95 %")
		}

		// Without handlers in its own region, alpha uses the nearer of the other two.
		c.Kill("bravo")
		c.Kill("charlie")
		c.AwaitSeen("bravo", membership.StatusFailed)
		if n := r.callNearest("alpha", "f", 20, 1); n != 20 {
			t.Errorf("the second region answered %d of 20 calls", n)
		}
		if _, err := c.Node("alpha").EstimateRTT("delta", "bravo"); !errors.Is(err, membership.ErrNoCoordinate) {
			t.Errorf("the estimate for a failed member: %v", err)
		}
	})
}
