package kithcertmagic_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kithcertmagic "github.com/kith-go/kith/contrib/certmagic"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

const (
	orderLock = "issue_cert_a.test"
	siteKey   = "certificates/ca/a.test/a.test.key"
)

func wantTryLock(t *testing.T, s *kithcertmagic.Storage, name string, want bool) {
	t.Helper()
	if got, err := s.TryLock(t.Context(), name); got != want || err != nil {
		t.Errorf("TryLock(%q) = %v, %v; want %v", name, got, err, want)
	}
}

func wantLockLost(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, kithcertmagic.ErrLockLost) {
		t.Errorf("the error is %v, want ErrLockLost", err)
	}
}

// Goroutines of two replicas contend for two locks. The release of one fails no write under the other.
func TestLockExcludes(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		c.Network().SetDefault(memnet.Conditions{Delay: time.Millisecond})
		ctx := t.Context()

		var holders [2]atomic.Int32
		var all sync.WaitGroup
		for i := range 12 {
			s, name, count := []*kithcertmagic.Storage{alpha, bravo}[i/6], fmt.Sprint("lock", i%2), &holders[i%2]
			all.Go(func() {
				for range 5 {
					locked := s.Lock(ctx, name)
					if count.Add(1) != 1 {
						t.Errorf("%s has several holders", name)
					}
					stored := s.Store(ctx, name, nil)
					count.Add(-1)
					if err := errors.Join(locked, stored, s.Unlock(ctx, name)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		all.Wait()
	})
}

func TestLockAndContexts(t *testing.T) {
	withCluster(t, func(t *testing.T, _ *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx, cancel := context.WithCancel(t.Context())
		must(t, alpha.Lock(ctx, "a"))
		cancel() // the lock stays

		for _, s := range []*kithcertmagic.Storage{alpha, bravo} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			if err := s.Lock(ctx, "a"); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("a second Lock: %v", err)
			}
			cancel()
			wantTryLock(t, s, "a", false)
		}

		if bravo.Unlock(t.Context(), "a") == nil || bravo.RenewLockLease(t.Context(), "a", 0) == nil {
			t.Error("a replica has used a lock that it does not hold")
		}
		must(t, alpha.RenewLockLease(t.Context(), "a", time.Minute))
		must(t, alpha.Unlock(t.Context(), "a"))
		wantTryLock(t, bravo, "a", true)
	})
}

func TestLostLockFencesWrites(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx := t.Context()
		must(t, alpha.Lock(ctx, orderLock))
		c.Partition([]string{"alpha"})

		// This write begins while alpha still believes in its lock.
		early := make(chan error)
		go func() { early <- alpha.Store(ctx, siteKey, []byte("early")) }()

		must(t, bravo.Lock(ctx, orderLock))
		must(t, bravo.Store(ctx, siteKey, []byte("bravo")))
		must(t, bravo.Unlock(ctx, orderLock))
		c.Heal()

		wantLockLost(t, <-early)
		wantTryLock(t, alpha, orderLock, false) // or the first goroutine could write again
		wantLockLost(t, alpha.Store(ctx, siteKey, []byte("late")))
		wantLockLost(t, alpha.Delete(ctx, "certificates/ca/a.test"))
		wantContent(t, alpha, siteKey, "bravo")
		must(t, alpha.Store(ctx, "certificates/ca/b.test/b.test.key", nil))

		must(t, alpha.Unlock(ctx, orderLock))
		must(t, alpha.Lock(ctx, orderLock))
		must(t, alpha.Store(ctx, siteKey, []byte("again")))
	})
}

// The revoked lock is the newest of more than a transaction has conditions.
func TestRevokedLockPassesOn(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx := t.Context()
		for i := range 150 {
			must(t, alpha.Lock(ctx, fmt.Sprint("ari_", i)))
		}
		must(t, alpha.Lock(ctx, orderLock))
		must(t, alpha.Store(ctx, siteKey, nil))

		l := c.Node("charlie").Lock("certmagic/" + orderLock)
		state, err := l.Explain(ctx)
		must(t, err)
		must(t, l.Revoke(ctx, state.Holders[0].Token))

		must(t, bravo.Lock(ctx, orderLock))
		wantLockLost(t, alpha.Store(ctx, siteKey, nil))
		must(t, alpha.Unlock(ctx, orderLock))
	})
}

func TestWaiterOutlastsItsSession(t *testing.T) {
	withCluster(t, func(t *testing.T, c *kithtest.Cluster, alpha, bravo *kithcertmagic.Storage) {
		ctx := t.Context()
		must(t, bravo.Lock(ctx, orderLock))
		locked := make(chan error)
		go func() { locked <- alpha.Lock(ctx, orderLock) }()
		time.Sleep(time.Second)

		c.Partition([]string{"alpha"})
		time.Sleep(30 * time.Second)
		c.Heal()

		must(t, bravo.Unlock(ctx, orderLock))
		must(t, <-locked)
		must(t, alpha.Store(ctx, siteKey, nil))
	})
}
