package sim

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
)

// SessionContext returns the context of the session of n.
func SessionContext(t *testing.T, n *kith.Node) context.Context {
	t.Helper()
	s, err := n.Sys().Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s.Context
}

// MustAcquire acquires a lock that is free now or soon.
func MustAcquire(t *testing.T, n *kith.Node, name string, options ...lock.Option) *lock.Held {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	held, err := n.Lock(name, options...).Acquire(ctx)
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return held
}

// MustRelease releases a lock.
func MustRelease(t *testing.T, held *lock.Held) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := held.Release(ctx); err != nil {
		t.Fatal(err)
	}
}

// LockQueue returns the holders and waiters of a lock.
func LockQueue(t *testing.T, n *kith.Node, name string) []lock.Contender {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e, err := n.Lock(name).Explain(ctx)
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return append(e.Holders, e.Waiters...)
}

// HoldLocks acquires a lock at each node, and returns a function that lists those that were lost.
func HoldLocks(t *testing.T, c *kithtest.Cluster) (lost func() []string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var held []interface{ Context() context.Context }
	for _, n := range c.Nodes() {
		h, err := n.Lock("held-at-" + n.Name()).Acquire(ctx)
		if err != nil {
			t.Fatalf("lock at %s: %v", n.Name(), err)
		}
		held = append(held, h)
	}
	return func() (all []string) {
		for i, h := range held {
			if h.Context().Err() != nil {
				all = append(all, fmt.Sprintf("%s: %v", c.Nodes()[i].Name(), context.Cause(h.Context())))
			}
		}
		return all
	}
}
