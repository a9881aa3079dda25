//go:build unix

package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/tests/check"
)

// TestRandomFaults runs clients, holders of locks and watchers on four nodes, one of them a
// learner, while these are killed, paused and restarted. The seed determines requests and
// faults, but not their timing.
func TestRandomFaults(t *testing.T) {
	long.Test(t)
	for seed := *from; seed < *from+uint64(*seeds); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { testRandomFaults(t, seed) })
	}
}

func testRandomFaults(t *testing.T, seed uint64) {
	c := startCluster(t, "alpha", "bravo", "charlie", "delta")
	var clients, watchers sync.WaitGroup
	for _, name := range c.Names {
		watchers.Go(func() { c.Watch(name, "", "k-end") })
	}
	w := check.Workload{
		Seed: seed, Clients: 8, Keys: 8, Prefix: "k", Mix: check.SingleKey(), Think: 15 * time.Millisecond, Timeout: 2 * time.Second,
	}
	if seed%4 == 0 {
		w.Mix, w.Keys = check.MultiKey(), 3
	}
	ctx, stop := context.WithTimeout(t.Context(), *length)
	defer stop()
	clients.Go(func() {
		w.Run(ctx, c.Recorder, func(i int) check.Client { return c.Client(c.Names[i%len(c.Names)]) })
	})
	clients.Go(func() { c.UseLocks(ctx, seed) })
	(&nemesis{c, rand.New(rand.NewPCG(seed, 0))}).run(ctx)
	clients.Wait()
	c.Heal()
	c.WaitQueuesEmpty()
	// After this write, watchers and replicas have seen everything.
	if r := c.Recorder.Do(t.Context(), w.Clients, c.Client("alpha"), check.Op{Kind: check.Set, Key: "k-end", Value: "end"}); r.Outcome != outcome.Done {
		t.Fatal(r.Err)
	}
	watchers.Wait()
	c.Verify(fmt.Sprintf("go test -race -run TestRandomFaults -artifacts ./tests/e2e -e2e.from %d -e2e.seeds 1 -e2e.for %v", seed, *length), "")
}

// TestWritesSurviveKillOfAll kills all nodes at once while clients write, several times: every
// acknowledged write still exists afterwards.
func TestWritesSurviveKillOfAll(t *testing.T) {
	c := startCluster(t, "alpha", "bravo", "charlie")
	for round := range 4 {
		w := c.startWriters(round, c.clientsOf(c.Names...))
		c.Eventually("writes", func() bool { return w.count() > 150 })
		c.Kill(c.Names...)
		w.wait()
		c.Heal()
		c.Verify("go test -run TestWritesSurviveKillOfAll ./tests/e2e", "k")
	}
}

// TestWritesSurviveKillOfLeader kills the leader while others write: every acknowledged write
// still exists afterwards. It logs for how long writes stopped.
func TestWritesSurviveKillOfLeader(t *testing.T) {
	c := startCluster(t, "alpha", "bravo", "charlie")
	var gaps []time.Duration
	for round := range 5 {
		leader := c.Leader()
		w := c.startWriters(round, c.clientsOf(c.Others(leader)...))
		c.Eventually("writes before the kill", func() bool { return w.count() >= 50 })
		c.Kill(leader)
		before := w.count()
		c.Eventually("writes after the kill", func() bool { return w.count() >= before+50 })
		gaps = append(gaps, w.wait())
		c.Heal()
		c.Verify("go test -run TestWritesSurviveKillOfLeader ./tests/e2e", "k")
	}
	slices.Sort(gaps)
	t.Logf("without a leader, writes stopped for %v (median; longest %v)", gaps[len(gaps)/2], gaps[len(gaps)-1])
}

// writers are clients that write as fast as they can.
type writers struct {
	stop    context.CancelFunc
	clients sync.WaitGroup

	mu     sync.Mutex  // guards the fields below
	done   []time.Time // the moments of acknowledged writes
	failed []error     // of writes that did not end with the writers
}

// clientsOf returns clients of the named nodes, in turns.
func (c *cluster) clientsOf(names ...string) func(i int) check.Client {
	return func(i int) check.Client { return c.Client(names[i%len(names)]) }
}

// startWriters starts writers with the clients that dial returns.
func (c *cluster) startWriters(round int, dial func(i int) check.Client) *writers {
	ctx, stop := context.WithCancel(c.T.Context())
	w := &writers{stop: stop}
	workload := check.Workload{
		Seed: uint64(round), Clients: 6, Keys: 50, Prefix: fmt.Sprintf("key%d-", round),
		Mix: check.Mix{Set: 8, CompareAndSet: 1, Delete: 1}, Think: time.Millisecond, Timeout: patience,
	}
	w.clients.Go(func() {
		workload.Run(ctx, c.Recorder, func(i int) check.Client { return counted{dial(i), w} })
	})
	return w
}

func (w *writers) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.done)
}

// wait stops the writers and returns the longest time between two acknowledged writes.
func (w *writers) wait() (gap time.Duration) {
	w.stop()
	w.clients.Wait()
	for i := 1; i < len(w.done); i++ {
		gap = max(gap, w.done[i].Sub(w.done[i-1]))
	}
	return gap
}

// succeed stops the writers and fails the test if a write has failed.
func (w *writers) succeed(t *testing.T) {
	t.Helper()
	gap := w.wait()
	t.Logf("%d writes, the longest time without one: %v", len(w.done), gap)
	if len(w.failed) > 0 {
		t.Errorf("%d writes failed, the first ones: %v", len(w.failed), w.failed[:min(5, len(w.failed))])
	}
}

// counted is a client whose acknowledged writes count for writers.
type counted struct {
	check.Client
	writers *writers
}

// Do implements check.Client.
func (c counted) Do(ctx context.Context, op check.Op) check.Result {
	r := c.Client.Do(ctx, op)
	c.writers.mu.Lock()
	defer c.writers.mu.Unlock()
	if r.Outcome == outcome.Done {
		c.writers.done = append(c.writers.done, time.Now())
	} else if r.Err != nil && ctx.Err() == nil && !errors.Is(r.Err, kith.ErrRemoved) {
		// A node that is removed does not learn what became of the writes that it had sent to the leader.
		c.writers.failed = append(c.writers.failed, fmt.Errorf("%s: %w", op, r.Err))
	}
	return r
}
