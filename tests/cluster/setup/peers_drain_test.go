package setup_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

func TestRemovedNodesDrainTogether(t *testing.T) {
	long.Test(t)
	withNodes(t, 5, func(t *testing.T, c *kithtest.Cluster) {
		alpha, delta, echo := c.Node("alpha"), c.Node("delta"), c.Node("echo")
		var work sync.WaitGroup
		t.Cleanup(work.Wait)

		// Only echo has shards, which are slow to drain. It also waits for the lock of delta.
		var owned atomic.Int32
		work.Go(func() {
			_ = echo.Shards("tenants", 2).Run(t.Context(), func(_ context.Context, s *shard.Shard) error {
				owned.Add(1)
				<-s.Draining()
				time.Sleep(time.Second)
				return nil
			})
		})
		c.Await("the shards", func() bool { return owned.Load() == 2 })

		held := sim.MustAcquire(t, delta, "job")
		context.AfterFunc(held.Context(), func() { _ = held.Release(t.Context()) })
		work.Go(func() {
			if _, err := echo.Lock("job").Acquire(t.Context()); err == nil {
				t.Error("the lock has moved to echo")
			}
		})
		time.Sleep(time.Second)

		sim.Must(t, sim.EditTo(t.Context(), alpha, sim.Sublist(c.Peers(), kithtest.Names(3)...)))
		if cause := context.Cause(held.Context()); !errors.Is(cause, lock.ErrRevoked) {
			t.Errorf("the holder was stopped by %v", cause)
		}
	})
}

// A holder without a rival begins no work that the removal would cut off.
func TestDrainedNodeDoesNotAcquire(t *testing.T) {
	long.Test(t)
	for name, fails := range map[string]bool{"removed": false, "the removal fails": true} {
		t.Run(name, func(t *testing.T) {
			withNodes(t, 4, func(t *testing.T, c *kithtest.Cluster) {
				alpha, delta := c.Node("alpha"), c.Node("delta")
				var work sync.WaitGroup
				t.Cleanup(work.Wait)

				var terms atomic.Int32
				work.Go(func() {
					for {
						held, err := delta.Lock("job").Acquire(t.Context())
						if err != nil {
							return
						}
						terms.Add(1)
						select {
						case <-held.Context().Done():
							_ = held.Release(t.Context())
						case <-t.Context().Done():
							return
						}
					}
				})
				c.Await("the first term", func() bool { return terms.Load() == 1 })

				// Another holder is slow to stop.
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				slow := sim.MustAcquire(t, delta, "slow")
				work.Go(func() {
					select {
					case <-slow.Context().Done():
					case <-t.Context().Done():
					}
					if time.Sleep(2 * time.Second); fails {
						cancel()
						time.Sleep(time.Second)
					}
					_ = slow.Release(t.Context())
				})

				err := alpha.EditPeers(ctx, func(l *peers.Peers) error { return l.Remove("delta") })
				if time.Sleep(5 * time.Second); (err != nil) != fails || terms.Load() != 1 {
					t.Fatalf("got %v, and %d terms", err, terms.Load())
				}
				if time.Sleep(20 * time.Second); (terms.Load() == 2) != fails || sim.IsListed(alpha, "delta") != fails {
					t.Errorf("%d terms in the end", terms.Load())
				}
			})
		})
	}
}
