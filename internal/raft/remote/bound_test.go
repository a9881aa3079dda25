package remote_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// noError returns v, and panics after an error.
func noError[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// errorOf returns the error of a call with one result.
func errorOf[T any](_ T, err error) error { return err }

func revisionOf(t *testing.T, r remote.Replica) (revision uint64) {
	t.Helper()
	if err := r.Barrier(t.Context()); err != nil {
		t.Fatal(err)
	}
	r.View(func(m *state.Machine) { revision = m.Revision() })
	return revision
}

func TestEndedSessionChangesNothing(t *testing.T) {
	virtual(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo, _ remote.Replica) {
		ctx := t.Context()
		session := noError(remote.RenewSession(ctx, alpha, "a", time.Minute)).ID
		client := c.Node("bravo").ClientInSession("a", session)
		defer client.Close()

		store := client.KV()
		full := kv.Txn()
		for i := range noError(c.Node("alpha").Limits(ctx)).TxnOps {
			full.Then(kv.OpSet(fmt.Sprint("full/", i), nil))
		}
		failing := kv.Txn().If(kv.IfExists().Of("absent")).Else(kv.OpSet("else", nil))
		other := noError(c.Node("alpha").Lock("other").Acquire(ctx))

		calls := map[string]func() error{
			"set":       func() error { return errorOf(store.Set(ctx, "k", nil)) },
			"ephemeral": func() error { return errorOf(store.Set(ctx, "e", nil, kv.Ephemeral())) },
			"delete":    func() error { return errorOf(store.Delete(ctx, "k")) },
			"else":      func() error { return errorOf(store.Commit(ctx, failing)) },
			"full":      func() error { return errorOf(store.Commit(ctx, full)) },
			"fire":      func() error { return errorOf(store.Event("e").Fire(ctx)) },
			"acquire":   func() error { return errorOf(client.Lock("l").Acquire(ctx)) },
			"join":      func() error { return errorOf(client.Group("g").Join(ctx)) },
			"revoke":    func() error { return client.Lock("other").Revoke(ctx, other.Token()) },
			"renew":     func() error { _, _, err := client.Renew(ctx); return err },
			"session":   func() error { _, _, err := client.Session(ctx); return err },
		}
		for name, call := range calls {
			if err := call(); err != nil {
				t.Errorf("%s while the session lasts: %v", name, err)
			}
		}
		if r := noError(store.Commit(ctx, failing)); r.Succeeded || len(r.Results) != 1 {
			t.Errorf("the result of a transaction is %+v", r)
		}

		calls["end"] = func() error { return client.End(ctx) }
		refused := func(when string) {
			before := revisionOf(t, alpha)
			for name, call := range calls {
				if err := call(); !errors.Is(err, kith.ErrSessionEnded) || kith.OutcomeOf(err) != kith.NotDone {
					t.Errorf("%s %s: %v", name, when, err)
				}
			}
			if after := revisionOf(t, bravo); after != before {
				t.Errorf("%s the revision went from %d to %d", when, before, after)
			}
		}

		if err := remote.EndSession(ctx, alpha, "a"); err != nil {
			t.Fatal(err)
		}
		refused("after the end")
		noError(remote.RenewSession(ctx, alpha, "a", time.Minute))
		refused("in the next session")
		noError(store.Get(ctx, "else"))
	})
}

// The session ends while a write waits on a node that is cut off, and that still has the session.
func TestSessionEndsDuringWrite(t *testing.T) {
	virtual(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo, _ remote.Replica) {
		ctx := t.Context()
		session := noError(remote.RenewSession(ctx, alpha, "a", time.Second)).ID
		store := kv.NewStore(remote.Bind(alpha, "a", session))

		c.Partition([]string{"alpha"})
		results := make(chan error, 2)
		go func() { results <- errorOf(store.Set(ctx, "k", nil)) }()
		go func() { results <- errorOf(store.Event("e").Fire(ctx)) }()
		time.Sleep(10 * time.Second)
		before := revisionOf(t, bravo)
		c.Heal()

		for range 2 {
			if err := <-results; !errors.Is(err, kith.ErrSessionEnded) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("the error is %v", err)
			}
		}
		if after := revisionOf(t, bravo); after != before {
			t.Errorf("the revision went from %d to %d", before, after)
		}
	})
}

func TestRevocationsAndFences(t *testing.T) {
	virtual(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo, charlie remote.Replica) {
		ctx, store := t.Context(), c.Node("charlie").KV()
		client := newClient(alpha, "a", time.Minute)
		defer client.Close()

		enter := func(kind statepb.QueueName_Kind, name, member string, limit uint64) *queue.Slot {
			return noError(client.Enter(ctx, queue.Request{Kind: kind, Queue: name, Member: member, Limit: limit}))
		}
		held := enter(statepb.QueueName_LOCK, "k", "m#7", 1)
		owner := enter(statepb.QueueName_LOCK, state.ShardLock("a/b", 12), "m", 1)
		leader := enter(statepb.QueueName_GROUP, "g", "first", 0)
		second := enter(statepb.QueueName_GROUP, "g", "second", 0)

		for fence, holds := range map[queue.Fence]bool{
			queue.LockFence("k", held.Token()):         true,
			queue.LockFence("g", leader.Token()):       false,
			queue.ShardFence("a/b", 12, owner.Token()): true,
			queue.ShardFence("a/b", 1, owner.Token()):  false,
			queue.GroupFence("g", leader.Token(), 0):   true,
			queue.GroupFence("g", second.Token(), 0):   false,
			queue.GroupFence("g", second.Token(), 2):   true,
		} {
			if _, err := store.Set(ctx, "k", nil, kv.IfHeld(fence)); errors.Is(err, kv.ErrNotHeld) == holds {
				t.Errorf("%v: %v", fence, err)
			}
		}
		if set, index, ok := state.ShardOfLock(state.ShardLock("a/b", 12)); set != "a/b" || index != 12 || !ok {
			t.Errorf("ShardOfLock returns %q, %d, %v", set, index, ok)
		}

		noError(remote.Revoke(ctx, bravo, lockK, held.Token()))
		want := []remote.Revocation{{Kind: lockK.Kind, Queue: "k", Token: held.Token()}}
		if got := remote.Revocations(ctx, charlie, held.Session()); !slices.Equal(got, want) {
			t.Errorf("revocations: %v", got)
		}
	})
}
