package operations_test

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

// Leave waits for a handler as long as Config.DrainTimeout says.
func TestDrainTimeout(t *testing.T) {
	for _, tt := range []struct {
		timeout, work time.Duration
		finishes      bool
	}{
		{0, time.Second, true},
		{0, 20 * time.Second, false},
		{time.Minute, 20 * time.Second, true},
	} {
		opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.DrainTimeout = tt.timeout }}
		kithtest.Virtual(t, 1, opts, func(t *testing.T, c *kithtest.Cluster) {
			node := c.Nodes()[0]
			begun := make(chan struct{})
			err := node.Handle("work", func(ctx context.Context, m transport.Message) (transport.Message, error) {
				close(begun)
				select {
				case <-time.After(tt.work):
				case <-ctx.Done():
				}
				return m, ctx.Err()
			})
			if err != nil {
				t.Fatal(err)
			}

			result := make(chan error)
			go func() {
				_, err := node.Call(t.Context(), "work", nil)
				result <- err
			}()
			<-begun
			c.Leave(node.Name())

			if err := <-result; (err == nil) != tt.finishes {
				t.Errorf("work of %v with a drain timeout of %v: %v", tt.work, tt.timeout, err)
			}
		})
	}
}
