package sim

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
)

// AcquireResult is the result of waiting for a lock.
type AcquireResult struct {
	Held *lock.Held
	Err  error
	At   time.Time // when Acquire returned
}

// AcquireAsync starts to wait for a lock, and returns once the cluster has the waiter in its queue.
func AcquireAsync(t *testing.T, ctx context.Context, n *kith.Node, name string) <-chan AcquireResult {
	t.Helper()
	ahead := len(LockQueue(t, n, name))
	came := make(chan AcquireResult, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // fail instead of hanging
		defer cancel()
		held, err := n.Lock(name).Acquire(ctx)
		came <- AcquireResult{Held: held, Err: err, At: time.Now()}
	}()
	for len(LockQueue(t, n, name)) <= ahead {
		time.Sleep(time.Millisecond)
	}
	return came
}

// AwaitEmptyLock waits until a lock has neither holders nor waiters on any node.
func AwaitEmptyLock(t *testing.T, c *kithtest.Cluster, name string) {
	t.Helper()
	for _, n := range c.Nodes() {
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			left := LockQueue(t, n, name)
			if len(left) == 0 {
				break
			}
			if time.Since(began) > 2*kith.DefaultSessionTTL {
				t.Fatalf("%s still has holders or waiters: %v", n.Name(), left)
			}
		}
	}
}

// RecordEnd returns a function that waits for the end of ctx and returns its time.
func RecordEnd(ctx context.Context) func() time.Time {
	var at time.Time
	done := make(chan struct{})
	context.AfterFunc(ctx, func() { at = time.Now(); close(done) })
	return func() time.Time { <-done; return at }
}
