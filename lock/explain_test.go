package lock_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/lock"
)

func TestOwnersAndWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 2)
		ctx := t.Context()
		l := n[0].Lock("pool", lock.Limit(2), lock.As("first"), lock.Data([]byte("job 7")))
		if free := must(l.Explain(ctx)); free.Name != l.Name() || free.Limit != 2 || free.Holders != nil {
			t.Errorf("a free lock: %+v", free)
		}

		first := must(l.Acquire(ctx))
		second := must(n[1].Lock("pool", lock.Limit(2), lock.As("second")).Acquire(ctx))
		go n[1].Lock("pool", lock.Limit(2), lock.As("third")).Acquire(ctx)
		synctest.Wait()

		entries := c.Entries()
		owners, waiters := must(l.Owners(ctx)), must(l.Waiters(ctx))
		if names(owners) != "first second" || names(waiters) != "third" || c.Entries() != entries {
			t.Fatalf("owners %v, waiters %v, %d new entries", owners, waiters, c.Entries()-entries)
		}
		if !owners[0].Self || owners[1].Self || owners[1].Session != n[1].SessionID() || waiters[0].Position != 2 {
			t.Errorf("owners %#v, waiters %#v", owners, waiters)
		}

		// The limit is that of the queue, not the reader's.
		e := must(n[0].Lock("pool").Explain(ctx))
		want := fmt.Sprintf(`lock "pool": 2 of 2 hold it, 1 wait (revision %d)
  1. holds: "first" on %[2]s (self), token %[4]d, in the queue for 0s, data "job 7"
  2. holds: "second" on %[3]s, token %[5]d, in the queue for 0s
  3. waits: "third" on %[3]s, token %[6]d, in the queue for 0s
`, e.Revision, owners[0].Node, owners[1].Node, first.Token(), second.Token(), waiters[0].Token)
		if e.String() != want {
			t.Errorf("got\n%v\nwant\n%s", e, want)
		}
	})
}

// TestOwnersAreLinearizable (S10): a node that is behind catches up first.
func TestOwnersAreLinearizable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := nodes(t, 2)
		n[1].Delay(true)
		held := must(n[0].Lock("l").Acquire(t.Context()))

		if owners := must(n[1].Lock("l").Owners(t.Context())); len(owners) != 1 || owners[0].Token != held.Token() {
			t.Errorf("got %v", owners)
		}
	})
}

func TestAs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := nodes(t, 1)
		ctx := t.Context()
		l := n[0].Lock("l", lock.As("job"))
		held := must(l.Acquire(ctx))

		_, err := l.Acquire(ctx)
		wantError(t, err, lock.ErrTaken, outcome.NotDone)

		_, err = n[0].Lock("l").TryAcquire(ctx)
		if e, ok := errors.AsType[*lock.HeldError](err); !ok || e.Holder.Name != "job" || !e.Holder.Self || e.Limit != 1 {
			t.Errorf("got %#v", err)
		}

		if err := held.Release(ctx); err != nil {
			t.Fatal(err)
		}
		must(l.Acquire(ctx))

		for _, option := range []lock.Option{lock.As(""), lock.As("job#2"), nil} {
			_, err := n[0].Lock("l", option).Acquire(ctx)
			wantError(t, err, lock.ErrInvalid, outcome.NotDone)
		}
	})
}
