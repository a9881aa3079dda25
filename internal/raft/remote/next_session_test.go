package remote_test

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/shard"
)

// behind runs fn with the leader and a node that applies each change 20 ms later.
func behind(t *testing.T, fn func(t *testing.T, leader, late *kith.Node)) {
	virtual(t, func(t *testing.T, c *kithtest.Cluster, _, _, _ remote.Replica) {
		if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
			t.Fatal(err)
		}
		c.Network().SetPath(c.Addr("alpha"), c.Addr("charlie"), memnet.Conditions{Delay: 20 * time.Millisecond})
		fn(t, c.Node("alpha"), c.Node("charlie"))
	})
}

// endSeenSession opens a session, waits until the late node has it, and ends it. It returns its ID.
func endSeenSession(t *testing.T, leader, late *kith.Node, id string) uint64 {
	t.Helper()
	session := noError(remote.RenewSession(t.Context(), leader.Sys(), id, time.Minute)).ID
	revisionOf(t, late.Sys())
	if err := remote.EndSession(t.Context(), leader.Sys(), id); err != nil {
		t.Fatal(err)
	}
	return session
}

// sessionCalls need the client's session.
var sessionCalls = map[string]func(context.Context, *kith.Client) error{
	"renew": func(ctx context.Context, c *kith.Client) error { _, _, err := c.Renew(ctx); return err },
	"lock":  func(ctx context.Context, c *kith.Client) error { return errorOf(c.Lock(c.ID()).Acquire(ctx)) },
	"set": func(ctx context.Context, c *kith.Client) error {
		return errorOf(c.KV().Set(ctx, c.ID(), nil, kv.Ephemeral()))
	},
	"else": func(ctx context.Context, c *kith.Client) error {
		txn := kv.Txn().If(kv.IfExists().Of("absent")).Else(kv.OpSet(c.ID(), nil, kv.Ephemeral()))
		return errorOf(c.KV().Commit(ctx, txn))
	},
	"try named": func(ctx context.Context, c *kith.Client) error {
		return errorOf(c.Lock(c.ID(), lock.As("holder")).TryAcquire(ctx))
	},
	"join": func(ctx context.Context, c *kith.Client) error { return errorOf(c.Group(c.ID()).Join(ctx)) },
	"run shards": func(ctx context.Context, c *kith.Client) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()

		return c.Shards("jobs", 1).Run(ctx, func(context.Context, *shard.Shard) error {
			stop()
			return nil
		})
	},
}

func TestLateNodeContinuesInNextSession(t *testing.T) {
	behind(t, func(t *testing.T, leader, late *kith.Node) {
		ctx := t.Context()
		for name, call := range sessionCalls {
			for _, ttl := range []time.Duration{time.Minute, 0} {
				id := name + "/" + ttl.String()
				client := late.Client(id, ttl)
				defer client.Close()

				ended := endSeenSession(t, leader, late, id)
				if ttl == 0 { // the client does not open the next session itself
					noError(remote.RenewSession(ctx, leader.Sys(), id, time.Minute))
				}
				if err := call(ctx, client); err != nil {
					t.Errorf("%s: %v", id, err)
				} else if next, _, err := client.Session(ctx); err != nil || next <= ended {
					t.Errorf("%s: session %d follows %d: %v", id, next, ended, err)
				}
			}
		}
	})
}

// The late node's handle has used the session, so End waits for it, and it sees the end begin.
func TestLateHandleContinuesAfterEnd(t *testing.T) {
	calls := maps.Clone(sessionCalls)
	calls["lead"] = func(ctx context.Context, c *kith.Client) error {
		return c.Group(c.ID()).Lead(ctx, 1, context.Cause)
	}

	behind(t, func(t *testing.T, leader, late *kith.Node) {
		for id, call := range calls {
			near, far := leader.Client(id, time.Minute), late.Client(id, time.Minute)
			defer near.Close()
			defer far.Close()

			if err := errors.Join(call(t.Context(), far), near.End(t.Context()), call(t.Context(), far)); err != nil {
				t.Errorf("%s: %v", id, err)
			}
		}
	})
}

func TestLateNodeKeepsBoundSession(t *testing.T) {
	behind(t, func(t *testing.T, leader, late *kith.Node) {
		for id, call := range sessionCalls {
			client := late.ClientInSession(id, endSeenSession(t, leader, late, id))
			defer client.Close()

			noError(remote.RenewSession(t.Context(), leader.Sys(), id, time.Minute))
			before := revisionOf(t, leader.Sys())
			if err := call(t.Context(), client); !errors.Is(err, kith.ErrSessionEnded) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("%s: %v", id, err)
			}
			if after := revisionOf(t, leader.Sys()); after != before {
				t.Errorf("%s: the revision went from %d to %d", id, before, after)
			}
		}
	})
}

func TestOnlyEphemeralKeysMoveToNextSession(t *testing.T) {
	behind(t, func(t *testing.T, leader, late *kith.Node) {
		ctx, client := t.Context(), late.Client("a", time.Minute)
		defer client.Close()

		endSeenSession(t, leader, late, "a")
		noError(client.KV().Commit(ctx, kv.Txn().Then(kv.OpSet("gone", nil, kv.Ephemeral()), kv.OpSet("stays", nil))))
		noError(leader.KV().Get(ctx, "gone"))
		if err := client.End(ctx); err != nil {
			t.Fatal(err)
		}

		noError(leader.KV().Get(ctx, "stays"))
		if _, err := leader.KV().Get(ctx, "gone"); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("the ephemeral key after the end: %v", err)
		}
	})
}

// endsWhenFound is a replica on which the first session that is found ends before it is returned.
type endsWhenFound struct {
	remote.Replica
	ended bool
}

func (r *endsWhenFound) ClientSession(ctx context.Context, client string, ttl time.Duration) (*consensus.Session, error) {
	s, err := r.Replica.ClientSession(ctx, client, ttl)
	if err != nil || r.ended {
		return s, err
	}

	r.ended = true
	return nil, errors.Join(kith.ErrSessionEnded, s.End(ctx))
}

func TestSessionEndsWhileItIsFound(t *testing.T) {
	virtual(t, func(t *testing.T, _ *kithtest.Cluster, alpha, _, _ remote.Replica) {
		first := noError(remote.Open(t.Context(), alpha, "a", time.Minute))
		next, err := remote.Open(t.Context(), &endsWhenFound{Replica: alpha}, "a", time.Minute)
		if err != nil || next.ID <= first.ID {
			t.Errorf("got %v, %v", next, err)
		}
	})
}
