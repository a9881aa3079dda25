package api_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// withClients runs fn with three nodes that are ready.
func withClients(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster)) {
	opts := sim.Quietly()
	opts.Conditions = sim.LAN
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		fn(t, c)
	})
}

// newHandle returns a handle of the client "job" on a node.
func newHandle(t *testing.T, c *kithtest.Cluster, node string, ttl time.Duration) *kith.Client {
	handle := c.Node(node).Client("job", ttl)
	t.Cleanup(handle.Close)
	return handle
}

// TestHandlesAreSeparateHolders: a handle never gets the slot of another one without asking for it.
func TestHandlesAreSeparateHolders(t *testing.T) {
	long.Test(t)
	for name, prepare := range map[string]func(c *kithtest.Cluster, first *kith.Client) (node string){
		"same node":     func(*kithtest.Cluster, *kith.Client) string { return "alpha" },
		"another node":  func(*kithtest.Cluster, *kith.Client) string { return "bravo" },
		"after Close":   func(_ *kithtest.Cluster, first *kith.Client) string { first.Close(); return "alpha" },
		"after restart": func(c *kithtest.Cluster, _ *kith.Client) string { c.Kill("alpha"); return c.Restart("alpha").Name() },
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, func(t *testing.T, c *kithtest.Cluster) {
				ctx, first := sim.WithTimeout(t, time.Minute), newHandle(t, c, "alpha", time.Hour)
				sim.NoError(first.Lock("lock").Acquire(ctx))
				permit := sim.NoError(first.Lock("semaphore", lock.Limit(2)).Acquire(ctx))
				sim.NoError(first.Group("group").Join(ctx))
				named := sim.NoError(first.Lock("named", lock.As("x")).Acquire(ctx))
				namedMember := sim.NoError(first.Group("named").Join(ctx, group.Name("x")))

				second := newHandle(t, c, prepare(c, first), 0)
				if _, err := second.Lock("lock").TryAcquire(ctx); !errors.Is(err, lock.ErrHeld) {
					t.Errorf("the lock: %v", err)
				}
				if other := sim.NoError(second.Lock("semaphore", lock.Limit(2)).Acquire(ctx)); other.Token() == permit.Token() {
					t.Error("both handles have the same permit")
				}
				if member := sim.NoError(second.Group("group").Join(ctx)); member.Position() != 1 || member.Name() != "job" {
					t.Errorf("the second member is %q at position %d", member.Name(), member.Position())
				}
				if _, err := second.Group("group").Join(ctx); !errors.Is(err, group.ErrTaken) {
					t.Errorf("joining twice through one handle: %v", err)
				}

				if again := sim.NoError(second.Lock("named", lock.As("x")).Acquire(ctx)); again.Token() != named.Token() {
					t.Error("lock.As does not continue the slot")
				}
				if again := sim.NoError(second.Group("named").Join(ctx, group.Name("x"))); again.Token() != namedMember.Token() {
					t.Error("group.Name does not continue the slot")
				}
			})
		})
	}
}

func TestHandlesAreSeparateWorkers(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		var history check.Shards
		for _, node := range []string{"alpha", "alpha", "bravo"} {
			go newHandle(t, c, node, time.Hour).Shards("s", 6).Run(t.Context(), func(ctx context.Context, s *shard.Shard) error {
				history.Own(s.Index(), node, s.Token(), func() bool { return ctx.Err() == nil })
				<-s.Draining()
				return nil
			})
		}

		c.Await("three workers with two shards each", func() bool {
			status, _ := c.Node("charlie").Shards("s", 6).Status()
			return len(status.Workers) == 3 && status.Workers[0].Owned == 2 && status.Workers[1].Owned == 2
		})
		if err := history.Check(); err != nil {
			t.Error(err)
		}
	})
}

// TestClosedHandleLeavesNoWaiter: no other handle could remove the slot of a failed Acquire.
func TestClosedHandleLeavesNoWaiter(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		held := sim.MustAcquire(t, c.Node("bravo"), "l")
		handle := newHandle(t, c, "alpha", time.Hour)
		result := make(chan error)
		go func() {
			_, err := handle.Lock("l").Acquire(t.Context())
			result <- err
		}()
		c.Await("the waiter", func() bool { return len(sim.LockQueue(t, c.Node("bravo"), "l")) == 2 })

		c.Partition([]string{"alpha"})
		handle.Close()
		sim.CheckError(t, "Acquire", <-result, kith.NotDone, kith.ErrClosed)
		c.Heal()

		sim.MustRelease(t, held)
		sim.AwaitEmptyLock(t, c, "l")
	})
}

// TestCutOffHandleKeepsNamedSlots: a client moves away from a node that is cut off, where calls of
// Acquire and Lead still run. When that node is back, they do not give up what the client holds.
func TestCutOffHandleKeepsNamedSlots(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		node, leader, other := followerAndOthers(t, c)
		ctx, stop := context.WithCancel(sim.WithTimeout(t, time.Minute))
		defer stop()
		blocker := sim.MustAcquire(t, c.Node(leader), "l")

		old, leads := newHandle(t, c, node, clientTTL), make(chan struct{}, 2)
		go old.Lock("l", lock.As("x")).Acquire(ctx)
		go old.Group("g").Lead(ctx, 1, func(ctx context.Context) error {
			leads <- struct{}{}
			<-ctx.Done()
			return nil
		}, group.Name("x"))
		<-leads
		c.Await("the waiter", func() bool { return len(sim.LockQueue(t, c.Node(leader), "l")) == 2 })

		moved := newHandle(t, c, other, 0)
		defer keepRenewing(t, moved, time.Second)()
		c.Partition([]string{node})
		sim.MustRelease(t, blocker)
		h := holdings{
			"lock":   sim.NoError(moved.Lock("l", lock.As("x")).Acquire(ctx)).Context(),
			"member": sim.NoError(moved.Group("g").Join(ctx, group.Name("x"))).Context(),
		}

		time.Sleep(2 * clientTTL)
		c.Heal()
		<-leads
		time.Sleep(clientTTL)
		h.checkHeld(t)

		stop()
		c.Await("Lead to leave", func() bool { return h["member"].Err() != nil })
	})
}

// TestClosedHandleKeepsNamedSlots: what reacts to Close at once, as Lead does, releases nothing
// that the client may have continued through another handle.
func TestClosedHandleKeepsNamedSlots(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Minute)
		for range 20 {
			handle := newHandle(t, c, "alpha", time.Hour)
			held := sim.NoError(handle.Lock("l", lock.As("x")).Acquire(ctx))
			released := make(chan error)
			go func() {
				<-held.Context().Done()
				released <- held.Release(ctx)
			}()
			time.Sleep(time.Millisecond)

			handle.Close()
			err := <-released
			if !errors.Is(err, kith.ErrClosed) || len(sim.LockQueue(t, c.Node("alpha"), "l")) != 1 {
				t.Fatalf("the lock was released after Close: %v", err)
			}
		}
	})
}
