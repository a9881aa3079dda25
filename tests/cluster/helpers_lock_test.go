package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// acquireResult is the result of waiting for a lock.
type acquireResult struct {
	held *lock.Held
	err  error
	at   time.Time
}

// acquireAsync starts to wait for a lock, and returns once the cluster has the waiter in its queue.
func acquireAsync(t *testing.T, ctx context.Context, n *kith.Node, name string) <-chan acquireResult {
	t.Helper()
	ahead := len(sim.LockQueue(t, n, name))
	came := make(chan acquireResult, 1)
	go func() {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // fail instead of hanging
		defer cancel()
		held, err := n.Lock(name).Acquire(ctx)
		came <- acquireResult{held, err, time.Now()}
	}()
	for len(sim.LockQueue(t, n, name)) <= ahead {
		time.Sleep(time.Millisecond)
	}
	return came
}

// awaitEmptyLock waits until a lock has neither holders nor waiters on any node.
func awaitEmptyLock(t *testing.T, c *kithtest.Cluster, name string) {
	t.Helper()
	for _, n := range c.Nodes() {
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			left := sim.LockQueue(t, n, name)
			if len(left) == 0 {
				break
			}
			if time.Since(began) > 2*kith.DefaultSessionTTL {
				t.Fatalf("%s still has holders or waiters: %v", n.Name(), left)
			}
		}
	}
}

// recordEnd returns a function that waits for the end of ctx and returns its time.
func recordEnd(ctx context.Context) func() time.Time {
	var at time.Time
	done := make(chan struct{})
	context.AfterFunc(ctx, func() { at = time.Now(); close(done) })
	return func() time.Time { <-done; return at }
}
