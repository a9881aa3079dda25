//go:build unix

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/tests/check"
)

// TestCatchUpBySnapshot has others write more than the log keeps while a node is down: it
// catches up by a snapshot, and a watcher on it continues and receives what it has missed.
func TestCatchUpBySnapshot(t *testing.T) {
	long.Test(t)
	const (
		writers = 4
		writes  = 36
		size    = 512 << 10 // 72 MiB in all; there is a snapshot after 64, and 16 are kept
	)
	c := startCluster(t, "alpha", "bravo", "charlie")
	var watcher sync.WaitGroup
	watcher.Go(func() { c.Watch("charlie", "k", "k-end") })
	record := func(name string, op check.Op) {
		if r := c.Recorder.Do(t.Context(), 0, c.Client(name), op); r.Outcome != outcome.Done {
			t.Fatalf("%s on %s: %v", op, name, r.Err)
		}
	}
	for i := range 20 {
		record("charlie", check.Op{Kind: check.Set, Key: fmt.Sprint("k", i), Value: "old"})
	}
	s, _ := c.Status("charlie")
	down := s.Applied
	c.Kill("charlie")

	var clients sync.WaitGroup
	var last [writers]check.Result
	for w := range writers {
		clients.Go(func() {
			conn := c.Client([]string{"alpha", "bravo"}[w%2])
			for i := range writes {
				value := fmt.Sprint(i, strings.Repeat("x", size))
				if last[w] = conn.Do(t.Context(), check.Op{Kind: check.Set, Key: fmt.Sprint("big", w), Value: value}); last[w].Err != nil {
					t.Errorf("writer %d: %v", w, last[w].Err)
					return
				}
			}
		})
	}
	clients.Wait()
	for i := range 10 {
		record("alpha", check.Op{Kind: check.Set, Key: fmt.Sprint("k", i), Value: "new"})
	}
	record("bravo", check.Op{Kind: check.DeletePrefix, Key: "k1"})
	snapshotted := func(name string) bool {
		s, ok := c.Status(name)
		return ok && s.SnapshotIndex > down
	}
	c.Eventually("snapshots newer than charlie", func() bool { return snapshotted("alpha") && snapshotted("bravo") })

	c.Start("charlie")
	c.Ready()
	c.Eventually("a snapshot in charlie's status", func() bool { return snapshotted("charlie") })
	for w := range writers {
		r := c.Must("charlie", check.Op{Kind: check.Get, Key: fmt.Sprint("big", w)})
		if r.Revision != last[w].Revision || !strings.HasPrefix(r.Value, fmt.Sprint(writes-1)+"x") || len(r.Value) < size {
			t.Errorf("charlie has %d bytes of big%d at revision %d; %d was the last", len(r.Value), w, r.Revision, last[w].Revision)
		}
	}
	record("charlie", check.Op{Kind: check.Set, Key: "k-end", Value: "end"})
	watcher.Wait()
	c.Verify("go test -run TestCatchUpBySnapshot ./tests/e2e", "k")
}
