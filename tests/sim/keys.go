package sim

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// MustSet writes a key within a minute.
func MustSet(t *testing.T, n *kith.Node, key, value string) kv.Revision {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	rev, err := n.KV().Set(ctx, key, []byte(value))
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return rev
}

// MustGet reads a key within a minute. A missing key gives "".
func MustGet(t *testing.T, n *kith.Node, key string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	e, err := n.KV().Get(ctx, key)
	if errors.Is(err, kv.ErrNotFound) {
		return ""
	}
	if err != nil {
		t.Fatalf("%s: %v", n.Name(), err)
	}
	return string(e.Value)
}

// KeyExists reports whether a read finds the key.
func KeyExists(t *testing.T, n *kith.Node, key string) bool {
	t.Helper()
	_, err := n.KV().Get(t.Context(), key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		t.Fatal(err)
	}
	return err == nil
}

// LocalKeys returns the keys and values under prefix in the replica of n, without a majority.
func LocalKeys(t *testing.T, n *kith.Node, prefix string) map[string]string {
	t.Helper()
	all := make(map[string]string)
	for e, err := range n.KV().Stale().All(t.Context(), prefix) {
		if err != nil {
			t.Fatalf("%s: %v", n.Name(), err)
		}
		all[e.Key] = string(e.Value)
	}
	return all
}

// WriteLatency returns how long a write takes.
func WriteLatency(t *testing.T, n *kith.Node) time.Duration {
	t.Helper()
	began := time.Now()
	MustSet(t, n, "latency", "x")
	return time.Since(began)
}

// WriteFromManyCallers keeps the Raft loops busy with small writes that arrive at odd times.
func WriteFromManyCallers(t *testing.T, c *kithtest.Cluster) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())

	var writers sync.WaitGroup
	for i, n := range c.Nodes() {
		for j := range 4 {
			writers.Go(func() {
				for wakeup.Sleep(ctx, time.Duration(130+97*i+211*j)*time.Millisecond) {
					_, _ = n.KV().Set(ctx, "k", nil)
				}
			})
		}
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// SetEphemeral writes a key that belongs to the session of n, and returns the session's context.
func SetEphemeral(t *testing.T, n *kith.Node, key string) context.Context {
	t.Helper()
	if _, err := n.KV().Set(t.Context(), key, nil, kv.Ephemeral()); err != nil {
		t.Fatal(err)
	}
	return SessionContext(t, n)
}

// WatchDeletion returns a function that waits until key is deleted, as observer sees it, for at most the
// given time after since. It returns the time from since to the deletion, or false.
func WatchDeletion(t *testing.T, observer *kith.Node, key string) func(since time.Time, most time.Duration) (time.Duration, bool) {
	t.Helper()
	e, err := observer.KV().Get(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	store := observer.KV().Stale()
	return func(since time.Time, most time.Duration) (time.Duration, bool) {
		ctx, cancel := context.WithDeadline(t.Context(), since.Add(most))
		defer cancel()
		_, err := store.WaitChange(ctx, key, e.Revision)
		if err != nil && ctx.Err() == nil {
			t.Fatal(err)
		}
		return time.Since(since), err == nil
	}
}

// RandomBytes returns n bytes that cannot be compressed.
func RandomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// WriteUntilSnapshot writes until the node has written another snapshot.
func WriteUntilSnapshot(t *testing.T, n *kith.Node) {
	t.Helper()
	for before := n.Status().Consensus.SnapshotIndex; n.Status().Consensus.SnapshotIndex == before; {
		MustSet(t, n, "filler", strings.Repeat("x", 4096))
		time.Sleep(100 * time.Millisecond)
	}
}

// WhileServing writes on a node while fn runs, and checks that no write fails.
func WhileServing(t *testing.T, on *kith.Node, fn func()) {
	t.Helper()
	stop, done := make(chan struct{}), make(chan error, 1)
	go func() {
		for {
			select {
			case <-stop:
				done <- nil
				return
			case <-time.After(50 * time.Millisecond):
			}
			if _, err := on.KV().Set(WithTimeout(t, 10*time.Second), "served", []byte("x")); err != nil {
				done <- err
				return
			}
		}
	}()
	fn()
	close(stop)
	if err := <-done; err != nil {
		t.Errorf("a write on %s: %v", on.Name(), err)
	}
}

// CheckServesNothing checks that a node answers no read for half a minute.
func CheckServesNothing(t *testing.T, n *kith.Node) {
	t.Helper()
	if _, err := n.KV().Get(WithTimeout(t, 30*time.Second), "owner"); err == nil || errors.Is(err, kv.ErrNotFound) {
		t.Errorf("%s serves a cluster: %v", n.Name(), err)
	}
}
