package operations_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// A program calls Leave after a signal, and again because its Lead has returned.
func TestSecondLeaveLetsTheFirstFinish(t *testing.T) {
	t.Run("during the announcement", func(t *testing.T) { leaveTwice(t, false) })
	t.Run("while a handler uses up the timeout", func(t *testing.T) { leaveTwice(t, true) })
}

func leaveTwice(t *testing.T, busy bool) {
	withDrainTimeout(t, 3, 0, func(t *testing.T, c *kithtest.Cluster) {
		leaver := c.Node("charlie")

		var begun, handled atomic.Int64
		sim.Must(t, leaver.Handle("notice", func(ctx context.Context, m transport.Message) (transport.Message, error) {
			held, err := leaver.Lock(fmt.Sprint("order/", begun.Add(1))).Acquire(ctx)
			if err != nil {
				return m, err
			}
			if time.Sleep(50 * time.Millisecond); held.Context().Err() == nil {
				handled.Add(1)
			}
			return m, held.Release(ctx)
		}))

		if busy {
			sim.StartHandler(t, leaver, "poll", func(ctx context.Context) { <-ctx.Done() })
		}

		var others sync.WaitGroup
		var accepted int64
		others.Go(func() { accepted, _ = sim.SendToMembers(t.Context(), c.Node("alpha"), leaver.Name()) })
		time.Sleep(time.Second)
		others.Go(func() {
			time.Sleep(900 * time.Millisecond)
			if err := leaver.Leave(t.Context()); err != nil && !errors.Is(err, kith.ErrClosed) {
				t.Errorf("the second Leave: %v", err)
			}
		})

		if err := leaver.Leave(t.Context()); err != nil {
			t.Errorf("the first Leave: %v", err)
		}
		if others.Wait(); handled.Load() != accepted {
			t.Errorf("%d of %d messages are handled", handled.Load(), accepted)
		}
		if seen := c.Sees("alpha", leaver.Name()); seen != membership.StatusLeft {
			t.Errorf("the node is seen as %v", seen)
		}
	})
}
