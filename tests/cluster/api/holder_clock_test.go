package api_test

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

var asShardHandler = sim.Holding{Name: "handler of a shard", Run: func(ctx context.Context, o sim.Owner, work sim.DutyFunc) {
	set := o.Shards("duty", 1)
	set.Run(ctx, func(_ context.Context, s *shard.Shard) error {
		s.Handle(func(ctx context.Context, m transport.Message) (transport.Message, error) {
			work(ctx, ctx.Done)
			return m, nil
		})
		_, err := set.Call(ctx, "key", nil)
		return err
	})
}}

// withLateTimers runs fn with a node whose clock of leases can jump while no timer fires, as in a
// busy process or after a pause.
func withLateTimers(t *testing.T, fn func(t *testing.T, node *kith.Node, jump func(time.Duration))) {
	var ahead atomic.Int64
	opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) {
		h := host.Simulate(memdisk.New().Mount(), netip.MustParseAddr("10.0.0.1"))
		clock := h.Clock
		h.Clock = func() time.Duration { return clock() + time.Duration(ahead.Load()) }
		cfg.Simulation = kith.NewSimulation(h)
	}}

	kithtest.Virtual(t, 1, opts, func(t *testing.T, c *kithtest.Cluster) {
		fn(t, c.Node("alpha"), func(d time.Duration) {
			synctest.Wait()
			ahead.Add(int64(d))
		})
	})
}

func TestContextsLookAtTheClock(t *testing.T) {
	for _, how := range []sim.Holding{sim.AsHolder, sim.AsMember, sim.AsLeader, sim.AsShard, asShardHandler} {
		for _, by := range []string{"node", "handle"} {
			for _, ask := range []string{"Err", "channel"} {
				t.Run(how.Name+"/"+by+"/"+ask, func(t *testing.T) {
					withLateTimers(t, func(t *testing.T, node *kith.Node, jump func(time.Duration)) {
						var o sim.Owner = node
						if by == "handle" {
							o = node.Client("worker", kith.DefaultSessionTTL)
						}

						running, end := context.WithTimeout(t.Context(), time.Minute)
						defer end()
						how.Run(running, o, func(ctx context.Context, stop func() <-chan struct{}) {
							defer end()
							checkEndsWhenAsked(t, ctx, jump, func() bool {
								if ask == "Err" {
									return ctx.Err() != nil
								}
								return hasFired(stop())
							})
						})
						if running.Err() == context.DeadlineExceeded {
							t.Error("the work has not run")
						}
					})
				})
			}
		}
	}
}

func checkEndsWhenAsked(t *testing.T, ctx context.Context, jump func(time.Duration), ended func() bool) {
	child, cancel := context.WithCancel(ctx)
	defer cancel()
	if ended() {
		t.Error("the context has ended before its deadline")
	}

	jump(kith.DefaultSessionTTL)
	if !ended() {
		t.Error("the context is alive after its deadline")
	}
	if cause := context.Cause(child); !errors.Is(cause, kith.ErrSessionEnded) {
		t.Errorf("the cause of its child is %v", cause)
	}
}

func hasFired(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
