package api_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/tests/sim"
)

// TestClientMovesBetweenNodes: a client keeps its session, its lock and its key through another node.
func TestClientMovesBetweenNodes(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, 10*time.Minute)
		first := c.Node("alpha").Client("job", time.Minute)
		defer first.Close()
		held := sim.NoError(first.Lock("l", lock.As("job")).Acquire(ctx))
		sim.NoError(first.KV().Set(ctx, "k", nil, kv.Ephemeral()))
		sim.NoError(first.Group("g").Join(ctx))

		c.Kill("alpha")
		if cause := context.Cause(first.Context()); !errors.Is(cause, kith.ErrClosed) {
			t.Errorf("the client of a closed node: %v", cause)
		}

		second := c.Node("bravo").Client("job", 0)
		defer second.Close()
		id, ttl, err := second.Renew(ctx)
		want := []kith.ClientSession{{ID: id, Client: second.ID(), TTL: time.Minute}}
		if all := sim.NoError(second.ClientSessions(ctx)); err != nil || ttl != time.Minute || !slices.Equal(all, want) {
			t.Fatalf("sessions %v, TTL %v, %v", all, ttl, err)
		}

		_, err = second.Lock("l", lock.As("job"), lock.Limit(2)).Acquire(ctx)
		if e, ok := errors.AsType[*lock.LimitError](err); !ok || e.Wanted != 2 || e.Actual != 1 {
			t.Errorf("with another limit: %v", err)
		}
		if again := sim.NoError(second.Lock("l", lock.As("job")).Acquire(ctx)); again.Token() != held.Token() {
			t.Errorf("token %d, before %d", again.Token(), held.Token())
		}
		if leader := sim.NoError(second.Group("g").Leader(ctx)); leader.Client != "job" || !leader.Self {
			t.Errorf("the leader is %v", leader)
		}
		sim.NoError(second.KV().Get(ctx, "k"))

		if err := second.End(ctx); err != nil {
			t.Fatal(err)
		}
		sim.NoError(c.Node("charlie").Lock("l").TryAcquire(ctx))
		if _, err := second.KV().Get(ctx, "k"); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("the key after End: %v", err)
		}
	})
}

// TestClientSessionExpires: the node does not renew the session of a client.
func TestClientSessionExpires(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx := sim.WithTimeout(t, time.Minute)
		client := c.Node("alpha").Client("job", 10*time.Second)
		defer client.Close()

		start := time.Now()
		held := sim.NoError(client.Lock("l").Acquire(ctx))
		if _, ttl, err := client.Session(ctx); ttl != 10*time.Second || err != nil {
			t.Errorf("TTL %v, %v", ttl, err)
		}

		sim.NoError(c.Node("alpha").Lock("l").Acquire(ctx))
		<-held.Context().Done()
		if _, _, err := client.Session(ctx); !errors.Is(err, kith.ErrSessionEnded) || time.Since(start) < 10*time.Second {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}

// TestClientWithoutSession: without an ID or a TTL a client cannot hold anything, nor end the node's session.
func TestClientWithoutSession(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, node := sim.WithTimeout(t, time.Minute), c.Node("alpha")
		held := sim.NoError(node.Lock("node").Acquire(ctx))

		for _, client := range []*kith.Client{node.Client("", time.Minute), node.Client("", 0), node.Client("a", 0), node.Client("b", -1)} {
			_, acquire := client.Lock("l").Acquire(ctx)
			_, _, renew := client.Renew(ctx)
			_, _, session := client.Session(ctx)
			for _, err := range []error{acquire, renew, session, client.End(ctx)} {
				if kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("%v: %v", client, err)
				}
			}
			client.Close()
		}

		if err := held.Release(ctx); err != nil {
			t.Error(err)
		}
	})
}
