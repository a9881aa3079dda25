package remote_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/remote"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
)

var lockK = &statepb.QueueName{Kind: statepb.QueueName_LOCK, Name: "k"}

func newClient(r remote.Replica, id string, ttl time.Duration) *remote.Client {
	return remote.NewSharingClient(r, id, ttl, queue.NewWatches(r))
}

// virtual starts three nodes in virtual time and waits until they have a leader.
func virtual(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster, alpha, bravo, charlie remote.Replica)) {
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		for _, node := range c.Nodes() {
			if err := node.Ready(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		fn(t, c, c.Node("alpha").Sys(), c.Node("bravo").Sys(), c.Node("charlie").Sys())
	})
}

func slots(t *testing.T, r remote.Replica) (n int) {
	t.Helper()
	err := r.Barrier(t.Context())
	if err == nil {
		err = r.View(func(m *state.Machine) {
			q, _ := m.Queue(lockK.Kind, lockK.Name)
			n = len(q.Slots)
		})
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// A client has one session, which any node renews, and which ends when no node does.
func TestSessionAtSeveralNodes(t *testing.T) {
	const ttl = 2 * time.Second
	virtual(t, func(t *testing.T, _ *kithtest.Cluster, alpha, bravo, charlie remote.Replica) {
		ctx := t.Context()
		if _, err := remote.RenewSession(ctx, bravo, "a", 0); !errors.Is(err, kith.ErrSessionEnded) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("renewing a session that was never opened: %v", err)
		}
		client := newClient(alpha, "a", ttl)
		defer client.Close()
		if _, err := client.Enter(ctx, queue.Request{Kind: lockK.Kind, Queue: lockK.Name, Member: "m", Limit: 1}); err != nil {
			t.Fatal(err)
		}
		opened, err := remote.FindSession(ctx, charlie, "a", 0)
		if err != nil || opened.TTL != uint64(ttl/time.Millisecond) {
			t.Fatal(opened, err)
		}
		for i := range 20 {
			time.Sleep(ttl * 2 / 3)
			renewed, err := remote.RenewSession(ctx, []remote.Replica{alpha, bravo}[i%2], "a", 0)
			if err != nil || renewed.ID != opened.ID {
				t.Fatalf("renewing session %d: %v, %v", opened.ID, renewed, err)
			}
		}
		if slots(t, charlie) != 1 {
			t.Error("the lock was lost although the session was renewed")
		}
		if _, err := remote.FindSession(ctx, bravo, "a", opened.ID+1); !errors.Is(err, kith.ErrSessionEnded) {
			t.Errorf("finding another session of the client: %v", err)
		}
		time.Sleep(2 * ttl)
		if slots(t, charlie) != 0 {
			t.Error("the lock outlived the session")
		}
		if again, err := remote.RenewSession(ctx, bravo, "a", ttl); err != nil || again.ID <= opened.ID {
			t.Fatalf("the next session: %v, %v", again, err)
		}
		if err := remote.EndSession(ctx, charlie, "a"); err != nil {
			t.Fatal(err)
		}
		if err := remote.EndSession(ctx, alpha, "a"); !errors.Is(err, kith.ErrSessionEnded) {
			t.Errorf("ending a session that has ended: %v", err)
		}
	})
}

// A slot belongs to its session, and can be entered again, changed and left through any node.
func TestSlotsThroughSeveralNodes(t *testing.T) {
	virtual(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo, charlie remote.Replica) {
		ctx := t.Context()
		request := queue.Request{Kind: lockK.Kind, Queue: lockK.Name, Member: "m", Limit: 1}
		a := newClient(alpha, "a", time.Minute)
		first, err := a.Enter(ctx, request)
		if err != nil {
			t.Fatal(err)
		}
		session, token := first.Session(), first.Token()
		a.Close() // as if its node had restarted
		elsewhere := newClient(charlie, "a", 0)
		defer elsewhere.Close()
		if again, err := elsewhere.Enter(ctx, request); err != nil || again.Token() != token || again.Session() != session {
			t.Errorf("entering the slot again at another node: %v, %v", again, err)
		}

		b := newClient(bravo, "b", time.Minute)
		defer b.Close()
		try := request
		try.OnlyIfHeld = true
		_, err = b.Enter(ctx, try)
		if held, ok := errors.AsType[*queue.HeldError](err); !ok || held.Holder.Token != token {
			t.Errorf("OnlyIfHeld while another client holds the lock: %v", err)
		}
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if _, err := b.Enter(short, request); !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.NotDone {
			t.Errorf("a wait that times out: %v", err)
		}
		c.Await("the wait leaves no slot", func() bool { return slots(t, charlie) == 1 })

		next := make(chan uint64, 1)
		go func() {
			slot, err := b.Enter(ctx, request)
			if err != nil {
				t.Error(err)
				next <- 0
				return
			}
			next <- slot.Token()
		}()
		c.Await("b waits", func() bool { return slots(t, charlie) == 2 })
		if _, err := remote.Leave(ctx, bravo, lockK, session+1, token); !errors.Is(err, lock.ErrLost) {
			t.Errorf("leaving a slot of another session: %v", err)
		}
		if _, err := remote.Update(ctx, bravo, lockK, token, []byte("new")); err != nil {
			t.Error(err)
		}
		if _, err := remote.Leave(ctx, bravo, lockK, session, token); err != nil {
			t.Fatal(err)
		}
		if got := <-next; got <= token {
			t.Errorf("the next holder has the token %d, the last one had %d", got, token)
		}
	})
}
