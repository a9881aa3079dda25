package docs

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/cron"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/transport"
)

// TestDeployKeepsScheduledCall adds a job as the overview of package cron does, and stops the replica
// that has just begun a call. That call outlasts the linger, and the StopTimeout, but not their sum.
func TestDeployKeepsScheduledCall(t *testing.T) {
	const linger, takes = 8 * time.Second, 15 * time.Second

	kithtest.Virtual(t, 3, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, c *kithtest.Cluster) {
		var finished atomic.Int64
		began := make(chan string, 10)
		program := func(ctx context.Context, r *replica.Replica) error {
			err := r.Node().Handle("report", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
				began <- r.Node().Name()
				select {
				case <-time.After(takes):
					finished.Add(1)
				case <-ctx.Done():
				}
				return transport.Message{}, ctx.Err()
			})
			if err != nil {
				return err
			}
			if _, err := cron.Add(ctx, r.Node(), "@every 1m", "report", nil); err != nil {
				return err
			}
			return r.Wait()
		}

		var replicas sync.WaitGroup
		defer replicas.Wait()
		stops := make(map[string]context.CancelFunc)
		for _, node := range c.Nodes() {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			stops[node.Name()] = stop

			replicas.Go(func() {
				if err := replica.RunOn(ctx, node, replica.Config{Linger: new(linger)}, program); err != nil {
					t.Errorf("%s: %v", node.Name(), err)
				}
			})
		}

		first := <-began
		stops[first]()
		time.Sleep(50 * time.Second)
		if finished.Load() != 1 || len(began) > 0 {
			t.Errorf("the call has finished %d times, and was repeated %d times", finished.Load(), len(began))
		}
		if got := c.Sees(c.Nodes()[0].Name(), first); got != membership.StatusLeft {
			t.Errorf("%s is %s", first, got)
		}

		if next := <-began; next == first {
			t.Errorf("the next call runs on %s again", first)
		}
	})
}
