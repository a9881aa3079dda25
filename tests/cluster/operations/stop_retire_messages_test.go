package operations_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// The cluster refuses a node that has retired, so that node must accept no message that it would handle later.
func TestRetiringNodeHandlesWhatItAccepts(t *testing.T) {
	withDrainTimeout(t, 4, 0, func(t *testing.T, c *kithtest.Cluster) {
		leaver := c.Node("charlie")

		var handled atomic.Int64
		sim.Must(t, leaver.Handle("notice", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			time.Sleep(50 * time.Millisecond) // so that some always run
			_, err := leaver.KV().Set(ctx, "notice", nil)
			if err == nil {
				handled.Add(1)
			}
			return m, err
		}))

		accepted := make(chan int64)
		go func() {
			n, err := sim.SendToMembers(t.Context(), c.Node("alpha"), leaver.Name())
			if err != nil {
				t.Error(err)
			}
			accepted <- n
		}()
		time.Sleep(time.Second)

		err := leaver.Retire(t.Context())
		if n := <-accepted; err != nil || handled.Load() != n {
			t.Errorf("%d of %d messages are handled, and Retire returns %v", handled.Load(), n, err)
		}
	})
}
