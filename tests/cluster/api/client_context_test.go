package api_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

const clientTTL = 4 * time.Second

// holdings are the contexts of a lock, a member, a call of Lead and a shard of one handle.
type holdings map[string]context.Context

func holdEverything(t *testing.T, handle *kith.Client) holdings {
	ctx := t.Context()
	h := holdings{
		"lock":   sim.NoError(handle.Lock("l").Acquire(ctx)).Context(),
		"member": sim.NoError(handle.Group("g").Join(ctx)).Context(),
	}

	started := make(chan context.Context, 1)
	work := func(ctx context.Context, stop func()) error {
		started <- ctx
		<-ctx.Done()
		stop() // or Lead would begin again
		return nil
	}
	leading, stopLeading := context.WithCancel(ctx)
	go handle.Group("led").Lead(leading, 1, func(ctx context.Context) error { return work(ctx, stopLeading) })
	h["lead"] = <-started
	running, stopRunning := context.WithCancel(ctx)
	go handle.Shards("s", 1).Run(running, func(ctx context.Context, _ *shard.Shard) error { return work(ctx, stopRunning) })
	h["shard"] = <-started
	return h
}

// checkHeld fails if one of the contexts has ended.
func (h holdings) checkHeld(t *testing.T) {
	t.Helper()
	for what, ctx := range h {
		if ctx.Err() != nil {
			t.Errorf("the context of the %s has ended: %v", what, context.Cause(ctx))
		}
	}
}

// checkEndFirst waits for the lock on a node, and fails unless all contexts have ended by then. The
// end of a session passes all its slots on at once.
func (h holdings) checkEndFirst(t *testing.T, next <-chan sim.AcquireResult) {
	t.Helper()
	if r := <-next; r.Err != nil {
		t.Fatal(r.Err)
	}
	for what, ctx := range h {
		if cause := context.Cause(ctx); !errors.Is(cause, kith.ErrSessionEnded) {
			t.Errorf("another node holds the lock, and the cause of the context of the %s is %v", what, cause)
		}
	}
}

// keepRenewing renews the session through a handle until the result is called.
func keepRenewing(t *testing.T, handle *kith.Client, interval time.Duration) (stop func()) {
	ctx, stop := context.WithCancel(t.Context())
	go func() {
		for wakeup.Sleep(ctx, interval) {
			handle.Renew(ctx)
		}
	}()
	return stop
}

// followerAndOthers returns the names of a follower, the leader and the other follower.
func followerAndOthers(t *testing.T, c *kithtest.Cluster) (follower, leader, other string) {
	lead := sim.AwaitLeader(t, c)
	followers := sim.OtherNodes(c, lead)
	return followers[0].Name(), lead.Name(), followers[1].Name()
}

// TestClientContextsEndFirst: whatever ends the session, and whether or not the holder's node
// learns of it (S11).
func TestClientContextsEndFirst(t *testing.T) {
	long.Test(t)
	faults := map[string]func(c *kithtest.Cluster, node, leader string){
		"connected": func(*kithtest.Cluster, string, string) {},
		"cut off":   func(c *kithtest.Cluster, node, _ string) { c.Partition([]string{node}) },
		"paused":    func(c *kithtest.Cluster, node, _ string) { c.Pause(node) },
		"slow": func(c *kithtest.Cluster, node, leader string) {
			slow := sim.LAN
			slow.Delay = 100 * time.Millisecond
			c.Network().SetPath(c.Addr(leader), c.Addr(node), slow)
		},
	}
	ends := map[string]func(t *testing.T, own, other *kith.Client){
		"never renewed": func(*testing.T, *kith.Client, *kith.Client) {},
		"own End":       func(t *testing.T, own, _ *kith.Client) { go own.End(t.Context()) },
		"other End":     func(t *testing.T, _, other *kith.Client) { go other.End(t.Context()) },
	}

	for faultName, fault := range faults {
		for endName, end := range ends {
			t.Run(faultName+"/"+endName, func(t *testing.T) {
				withClients(t, func(t *testing.T, c *kithtest.Cluster) {
					node, leader, other := followerAndOthers(t, c)
					own := newHandle(t, c, node, clientTTL)
					h := holdEverything(t, own)
					next := sim.AcquireAsync(t, t.Context(), c.Node(leader), "l")
					h.checkHeld(t)

					fault(c, node, leader)
					end(t, own, newHandle(t, c, other, 0))
					h.checkEndFirst(t, next)
				})
			})
		}
	}
}

// TestClientContextsFollowRenewals: renewals through any handle keep the contexts, as long as the
// holder's node can learn of them.
func TestClientContextsFollowRenewals(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		node, leader, other := followerAndOthers(t, c)
		own := newHandle(t, c, node, clientTTL)
		h := holdEverything(t, own)
		next := sim.AcquireAsync(t, t.Context(), c.Node(leader), "l")

		for _, through := range []string{node, leader, other} {
			handle := newHandle(t, c, through, 0)
			if _, _, err := handle.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			stop := keepRenewing(t, handle, clientTTL*3/4)
			time.Sleep(3 * clientTTL)
			handle.Renew(t.Context())
			stop()
			h.checkHeld(t)
		}

		c.Partition([]string{node})
		h.checkEndFirst(t, next)
	})
}

// TestClientKeepsSlotsBeyondContexts: a node that is cut off cannot know of renewals elsewhere. Its
// contexts end, but the client keeps what it has, and can continue or release it later.
func TestClientKeepsSlotsBeyondContexts(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		node, leader, other := followerAndOthers(t, c)
		ctx, own := sim.WithTimeout(t, time.Minute), newHandle(t, c, node, clientTTL)
		held := sim.NoError(own.Lock("l").Acquire(ctx))
		named := sim.NoError(own.Lock("named", lock.As("x")).Acquire(ctx))
		owned := make(chan context.Context, 2)
		go own.Shards("s", 1).Run(ctx, func(ctx context.Context, _ *shard.Shard) error {
			owned <- ctx
			<-ctx.Done()
			return nil
		})
		first := <-owned

		defer keepRenewing(t, newHandle(t, c, other, 0), time.Second)()
		c.Partition([]string{node})
		time.Sleep(2 * clientTTL)
		if held.Context().Err() == nil || first.Err() == nil || len(sim.LockQueue(t, c.Node(leader), "l")) != 1 {
			t.Fatal("the contexts must end, and the lock must stay")
		}
		c.Heal()

		again := sim.NoError(own.Lock("named", lock.As("x")).Acquire(ctx))
		named.Release(ctx) // it must not affect its successor
		sim.MustRelease(t, held)
		holdings{"named lock": again.Context(), "shard": <-owned}.checkHeld(t)
		if again.Token() != named.Token() || len(sim.LockQueue(t, c.Node(leader), "named")) != 1 {
			t.Error("the named lock was not continued")
		}
	})
}

// TestClientEndWaitsOnlyForSilentHandles: End does not take the TTL if all handles answer or are
// closed.
func TestClientEndWaitsOnlyForSilentHandles(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		node, leader, other := followerAndOthers(t, c)
		ctx, ending := sim.WithTimeout(t, 10*time.Minute), newHandle(t, c, other, time.Minute)
		closed := newHandle(t, c, leader, time.Minute)
		sim.NoError(closed.Lock("closed").Acquire(ctx))
		closed.Close()
		sim.NoError(newHandle(t, c, node, 0).Lock("l").Acquire(ctx))
		if err := ending.End(sim.WithTimeout(t, time.Second)); err != nil {
			t.Fatal(err)
		}

		silent := sim.NoError(newHandle(t, c, node, time.Minute).Lock("l").TryAcquire(ctx))
		c.Partition([]string{node})
		sim.CheckError(t, "End", ending.End(sim.WithTimeout(t, time.Second)), kith.Unknown, context.DeadlineExceeded, "does not answer")
		_, _, err := newHandle(t, c, leader, 0).Renew(ctx)
		sim.CheckError(t, "Renew after End", err, kith.NotDone, kith.ErrSessionEnded)

		sim.NoError(ending.Lock("l").TryAcquire(ctx)) // in the next session
		if silent.Context().Err() == nil {
			t.Error("the lock has two holders")
		}
	})
}

// TestClientEndsInFullQueue: a limit that leaves no room for the end marker does not delay End.
func TestClientEndsInFullQueue(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Minute)
		if err := c.Node("alpha").SetLimits(ctx, kith.Limits{QueueSlots: 1}); err != nil {
			t.Fatal(err)
		}

		held := sim.NoError(newHandle(t, c, "alpha", time.Hour).Lock("l").Acquire(ctx))
		if err := newHandle(t, c, "bravo", 0).End(ctx); err != nil || held.Context().Err() == nil {
			t.Errorf("End: %v; the context: %v", err, held.Context().Err())
		}
	})
}

// TestClientEndsAfterNodeHasLeft: a node that leaves in order closes its handles, so End does not
// wait for them. Their slots stay.
func TestClientEndsAfterNodeHasLeft(t *testing.T) {
	for name, leave := range map[string]func(*kithtest.Cluster, string){
		"Leave":  (*kithtest.Cluster).Leave,
		"Retire": (*kithtest.Cluster).Retire,
	} {
		t.Run(name, func(t *testing.T) {
			withClients(t, func(t *testing.T, c *kithtest.Cluster) {
				node, leader, _ := followerAndOthers(t, c)
				held := sim.NoError(newHandle(t, c, node, time.Hour).Lock("l").Acquire(t.Context()))

				leave(c, node)
				if cause := context.Cause(held.Context()); !errors.Is(cause, kith.ErrClosed) {
					t.Errorf("the context has ended with %v", cause)
				}
				if len(sim.LockQueue(t, c.Node(leader), "l")) != 1 {
					t.Error("the lock was released")
				}

				if err := newHandle(t, c, leader, 0).End(sim.WithTimeout(t, 10*time.Second)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// The worker of a client stays in its first session. If its node can no longer use that one, Run
// returns, also while it is joining the workers.
func TestClientWorkerEndsOnRemovedNode(t *testing.T) {
	withClients(t, func(t *testing.T, c *kithtest.Cluster) {
		node, leader, other := followerAndOthers(t, c)
		handle := newHandle(t, c, node, time.Hour)
		if _, _, err := handle.Renew(t.Context()); err != nil {
			t.Fatal(err)
		}

		c.Partition([]string{node}, []string{leader, other})
		ctx, result := sim.WithTimeout(t, 5*time.Minute), make(chan error, 1)
		go func() {
			result <- handle.Shards("s", 1).Run(ctx, func(context.Context, *shard.Shard) error { return nil })
		}()

		sim.Must(t, c.Node(leader).EditPeers(ctx, func(list *peers.Peers) error { return list.Remove(node) }))
		c.Await("the node is no member", func() bool { return len(c.Node(leader).Status().Consensus.Members) == 2 })
		c.Heal()

		if err := <-result; !errors.Is(err, kith.ErrRemoved) || ctx.Err() != nil {
			t.Errorf("Run has returned %v, and its context has the error %v", err, ctx.Err())
		}
	})
}

// The member is in the group, and its node does not learn that before the session ends.
func TestJoinOfHandleEndsWithItsLease(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		follower, leader, other := followerAndOthers(t, c)
		handle := c.Node(follower).Client("app", clientTTL)
		defer handle.Close()
		sim.NoError(handle.Lock("l").Acquire(t.Context()))

		c.Cut(leader, follower)
		c.Cut(other, follower)
		time.AfterFunc(2*clientTTL, c.Heal)
		began := time.Now()

		_, err := handle.Group("g").Join(t.Context())
		if took := time.Since(began); !errors.Is(err, kith.ErrSessionEnded) || took >= clientTTL {
			t.Errorf("Join returned %v after %v; want ErrSessionEnded before others can take its position", err, took)
		}
	})
}
