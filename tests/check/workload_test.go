package check

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// simulate runs a workload in virtual time on a store with the bug, with watchers, and
// checks what was recorded.
func simulate(t *testing.T, w Workload, b bug, loss float64) (h History, r *report) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		recorder, s := NewRecorder(), newStore(w.Seed, b)
		var late, watchers sync.WaitGroup
		done := make(chan struct{})
		for i := range 3 {
			rng := rand.New(rand.NewPCG(w.Seed, uint64(1000+i)))
			watcher := &watcher{store: s, watch: recorder.Watch(fmt.Sprint(i), w.Prefix, 0)}
			watchers.Go(func() { watcher.follow(rng, done) })
		}
		w.Run(t.Context(), recorder, func(client int) Client {
			return &remote{s, rand.New(rand.NewPCG(w.Seed, uint64(100+client))), &late, loss}
		})
		late.Wait()
		close(done)
		watchers.Wait()
		recorder.Do(t.Context(), w.Clients, direct{s}, Op{Kind: All})
		h = recorder.History()
		r = check(h)
	})
	return h, r
}

// follow reads changes at random intervals, sometimes after they are forgotten, until done is closed.
func (w *watcher) follow(rng *rand.Rand, done <-chan struct{}) {
	for open := true; open; {
		select {
		case <-done:
			open = false
		case <-time.After(time.Duration(rng.ExpFloat64() * float64(20*time.Millisecond))):
		}
		w.read([]uint64{0, 0, 0, 0, w.after + 5}[rng.IntN(5)])
	}
}

func TestCorrectStore(t *testing.T) {
	for seed := range uint64(6) {
		for name, mix := range map[string]Mix{"single": SingleKey(), "multi": MultiKey()} {
			w := Workload{Seed: seed, Clients: 5, Ops: 40, Keys: 4, Prefix: "k/", Mix: mix, Think: time.Millisecond}
			if h, r := simulate(t, w, noBug, 0.08); len(r.violations) > 0 {
				t.Fatalf("seed %d, %s keys: %v\n%v", seed, name, r.violations, h)
			}
		}
	}
}

// TestStoreBugs checks that each bug is found, and by which checker.
func TestStoreBugs(t *testing.T) {
	for _, tt := range []struct {
		bug     bug
		checker string
	}{
		{staleReads, "linearizable"},
		{staleReads, "revisions"},
		{staleLists, "linearizable"},
		{lostUpdates, "linearizable"},
		{inventedValues, "revisions"},
		{repeatedWrites, "revisions"},
		{lostWrites, "linearizable"},
		{reusedRevisions, "revisions"},
		{revisionsBackwards, "revisions"},
		{ignoredConditions, "linearizable"},
		{falseConflicts, "linearizable"},
		{tornTransactions, "linearizable"},
		{droppedChanges, "watches"},
		{swappedChanges, "watches"},
		{wrongPrevious, "watches"},
		{silentGaps, "watches"},
		{tornStates, "watches"},
		{falseFailures, "revisions"},
	} {
		t.Run(fmt.Sprintf("%s/%s", tt.bug, tt.checker), func(t *testing.T) {
			const seeds = 4
			found := 0
			for seed := range uint64(seeds) {
				w := Workload{Seed: seed, Clients: 4, Ops: 40, Keys: 4, Prefix: "k/", Mix: MultiKey(), Think: time.Millisecond}
				loss := 0.05
				if tt.bug == falseFailures {
					w.Mix, loss = SingleKey(), 0.2
				}
				if _, r := simulate(t, w, tt.bug, loss); slices.Contains(r.failed(), tt.checker) {
					found++
				}
			}
			if found < seeds/2 {
				t.Errorf("found with %d of %d seeds", found, seeds)
			}
		})
	}
}

// TestInterleavings checks that any history of a correct store is accepted, however calls,
// effects and returns interleave.
func TestInterleavings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		recorder, s := NewRecorder(), newStore(0, noBug)
		clients := make([]interleaved, 4)
		for i := range clients {
			w := Workload{Keys: 3, Prefix: "k", Mix: MultiKey()}
			rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
			clients[i].workloadClient = workloadClient{Workload: w, client: i, rand: rng, known: make(map[string]uint64)}
		}
		var lost []Op
		w := &watcher{store: s, watch: recorder.Watch("w", rapid.SampledFrom([]string{"", "k1"}).Draw(t, "prefix"), 0)}
		for range rapid.IntRange(1, 80).Draw(t, "steps") {
			switch i := rapid.IntRange(0, len(clients)+1).Draw(t, "turn"); {
			case i < len(clients):
				lost = append(lost, clients[i].turn(recorder, s, rapid.IntRange(0, 4).Draw(t, "event"))...)
			case i == len(clients):
				w.read(rapid.SampledFrom([]uint64{0, w.after + 3}).Draw(t, "floor"))
			case len(lost) > 0:
				s.do(lost[0])
				lost = lost[1:]
			}
		}
		w.read(0)
		recorder.Do(context.Background(), len(clients), direct{s}, Op{Kind: All})
		if r := check(recorder.History()); len(r.violations) > 0 {
			t.Fatalf("%v\n%v", r.violations, recorder.History())
		}
	})
}

// interleaved is a client whose call, effect and return are separate steps.
type interleaved struct {
	workloadClient
	call   *Operation
	result *Result
}

// turn returns the operation if its message was lost.
func (c *interleaved) turn(recorder *Recorder, s *store, event int) []Op {
	switch {
	case c.call == nil:
		c.call = recorder.Call(c.client, c.next())
	case c.result != nil:
		c.call.Return(*c.result)
		c.learn(c.call.Op, *c.result)
		c.call, c.result = nil, nil
	case event == 0:
		c.call.Return(unknown)
		op := c.call.Op
		c.call = nil
		return []Op{op}
	case event == 1:
		c.call.Return(notDone)
		c.call = nil
	default:
		r := s.do(c.call.Op)
		c.result = &r
	}
	return nil
}

// requests returns what each client of the workload does on a store of its own.
func requests(t *testing.T, w Workload) [][]string {
	r := NewRecorder()
	w.Run(t.Context(), r, func(int) Client { return direct{newStore(0, noBug)} })
	ops := make([][]string, w.Clients)
	for _, o := range r.History().Operations {
		ops[o.Client] = append(ops[o.Client], o.Op.String())
	}
	return ops
}

func TestSeedDeterminesWorkload(t *testing.T) {
	w := Workload{Seed: 1, Clients: 3, Ops: 50, Keys: 4, Mix: MultiKey()}
	first, again := requests(t, w), requests(t, w)
	w.Seed = 2
	other := requests(t, w)
	for i := range w.Clients {
		if len(first[i]) != w.Ops || !slices.Equal(first[i], again[i]) {
			t.Errorf("client %d: the same seed gave other operations", i)
		}
		if slices.Equal(first[i], other[i]) || slices.Equal(first[i], first[(i+1)%w.Clients]) {
			t.Errorf("client %d: another seed or client gave the same operations", i)
		}
	}
}

// TestWorkloadCoverage checks that each kind of operation is done, and that conditions hold
// and fail often enough.
func TestWorkloadCoverage(t *testing.T) {
	h, _ := simulate(t, Workload{Clients: 5, Ops: 200, Keys: 4, Prefix: "k/", Mix: MultiKey()}, noBug, 0.02)
	count := make(map[string]int)
	for _, o := range h.Operations {
		name := o.Op.Kind.String()
		switch {
		case !o.done():
			name = o.Result.Outcome.String()
		case o.Result.Conflict:
			name += " conflict"
		case len(o.Op.If) > 0:
			name += " held"
		}
		count[name]++
	}
	for _, name := range []string{"get", "set", "list", "delete", "delete-prefix", "set held", "set conflict",
		"delete held", "delete conflict", "txn held", "txn conflict", "unknown", "not done"} {
		if count[name] < 3 {
			t.Errorf("%s: only %d of %v", name, count[name], count)
		}
	}
}

// stuck is a client that never gets an answer.
type stuck struct{}

func (stuck) Do(ctx context.Context, _ Op) Result {
	<-ctx.Done()
	return Failed(ctx.Err())
}

func TestWorkloadEnds(t *testing.T) {
	t.Run("after its operations, each limited by the timeout", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r, start := NewRecorder(), time.Now()
			Workload{Clients: 2, Ops: 3, Keys: 1, Mix: SingleKey(), Timeout: time.Second}.Run(t.Context(), r, func(int) Client { return stuck{} })
			if took, n := time.Since(start), len(r.History().Operations); took != 3*time.Second || n != 6 {
				t.Errorf("%d operations in %v", n, took)
			}
		})
	})
	t.Run("with the context", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			r, s := NewRecorder(), newStore(0, noBug)
			Workload{Clients: 2, Keys: 1, Think: time.Second, Mix: SingleKey()}.Run(ctx, r, func(int) Client { return direct{s} })
			if n := len(r.History().Operations); n < 60 || n > 240 { // 120 on average
				t.Errorf("%d operations", n)
			}
		})
	})
}
