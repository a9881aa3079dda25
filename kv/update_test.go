package kv_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// writeTime is how long a write to a slowStore takes.
const writeTime = 100 * time.Millisecond

// slowStore is a store in virtual time whose reads and writes take time, so that updates overlap.
type slowStore struct {
	*kv.Store
	counts *kv.View[int]
	node   *slowNode
}

type slowNode struct {
	*node
	reads  atomic.Int64
	writes atomic.Int64 // including those that fail
}

func (n *slowNode) Barrier(ctx context.Context) error {
	n.reads.Add(1)
	if ctx.Err() == nil {
		time.Sleep(writeTime / 2)
	}
	return n.node.Barrier(ctx)
}

func (n *slowNode) Propose(ctx context.Context, cmd *statepb.Command) (*statepb.Result, error) {
	n.writes.Add(1)
	time.Sleep(writeTime)
	return n.node.Propose(ctx, cmd)
}

func withSlowStore(t *testing.T, test func(*testing.T, slowStore)) {
	synctest.Test(t, func(t *testing.T) {
		_, n := newStore(t)
		slow := &slowNode{node: n}
		s := kv.NewStore(slow)
		test(t, slowStore{s, kv.Typed[int](s, "", nil), slow})
	})
}

// add increments the key "n" in as many goroutines as there are callers, and waits for them.
func (s slowStore) add(t *testing.T, callers int) {
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			if _, _, err := s.counts.Update(t.Context(), "n", increment); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// retrying updates the key "n" in as many goroutines as there are callers, and waits for them. One
// succeeds at once. The others call fn in their second attempt, and may panic with errInjected.
func (s slowStore) retrying(t *testing.T, callers int, fn func()) {
	var all sync.WaitGroup
	for range callers {
		all.Go(func() {
			defer func() {
				if cause := recover(); cause != nil && cause != errInjected {
					t.Error(cause)
				}
			}()

			calls := 0
			_, _, err := s.counts.Update(t.Context(), "n", func(n int) (int, error) {
				if calls++; calls == 2 {
					fn()
				}
				return n + 1, nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

func (s slowStore) wantCount(t *testing.T, want int) {
	t.Helper()
	if got := must(s.counts.Get(t.Context(), "n")).Value; got != want {
		t.Errorf("the count is %d, want %d", got, want)
	}
}

// Without turns, an update among 300 takes 150 reads, calls of its function, and writes.
func TestUpdatesTakeTurns(t *testing.T) {
	const callers = 300
	ring := keyring(1)
	typed := func(v *kv.View[int], work func()) (kv.Revision, error) {
		_, revision, err := v.Update(context.Background(), "n", func(n int) (int, error) {
			work()
			return n + 1, nil
		})
		return revision, err
	}

	for name, update := range map[string]func(s *kv.Store, work func()) (kv.Revision, error){
		"bytes": func(s *kv.Store, work func()) (kv.Revision, error) {
			return s.Update(context.Background(), "n", func(old []byte) ([]byte, error) {
				work()
				return append(old, 0), nil
			})
		},
		"stale view": func(s *kv.Store, work func()) (kv.Revision, error) {
			return typed(kv.Typed[int](s.Stale(), "", nil), work)
		},
		"encrypted view": func(s *kv.Store, work func()) (kv.Revision, error) {
			return typed(kv.Typed(s, "", kv.Encrypted[int](ring, nil)), work)
		},
		"slow function": func(s *kv.Store, work func()) (kv.Revision, error) {
			return typed(kv.Typed[int](s, "", nil), func() {
				work()
				time.Sleep(10 * writeTime)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withSlowStore(t, func(t *testing.T, s slowStore) {
				var calls atomic.Int64
				var all sync.WaitGroup
				revisions := make([]kv.Revision, callers)
				for i := range callers {
					all.Go(func() { revisions[i] = must(update(s.Store, func() { calls.Add(1) })) })
				}
				all.Wait()

				slices.Sort(revisions)
				if distinct := len(slices.Compact(revisions)); distinct != callers {
					t.Errorf("%d updates have %d revisions", callers, distinct)
				}
				reads, writes := s.node.reads.Load(), s.node.writes.Load()
				if reads > 50*callers || max(calls.Load(), writes) > 10*callers {
					t.Errorf("%d updates took %d reads, %d calls and %d writes", callers, reads, calls.Load(), writes)
				}
			})
		})
	}
}

// Without turns, one update succeeds in each round of a read and a write.
func TestTurnsCostNoTime(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const callers, round = 100, writeTime * 3 / 2
		start := time.Now()
		s.add(t, callers)

		if rounds := time.Since(start) / round; rounds > callers*11/10 {
			t.Errorf("%d updates took %d rounds", callers, rounds)
		}
		s.wantCount(t, callers)
	})
}

func TestFunctionInTurnStopsNoOtherUpdate(t *testing.T) {
	const callers = 20
	t.Run("waits for the other functions", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			var arrived atomic.Int64
			all := make(chan struct{})
			s.retrying(t, callers, func() {
				if arrived.Add(1) == callers-1 {
					s.add(t, callers)
					close(all)
				}
				<-all
			})
			s.wantCount(t, 2*callers)
		})
	})
	t.Run("updates the same key", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			s.retrying(t, callers, func() { s.add(t, 1) })
			s.wantCount(t, 2*callers-1)
		})
	})
	t.Run("panics", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			s.retrying(t, callers, func() { panic(errInjected) })
			s.add(t, callers)
			s.wantCount(t, 1+callers)
		})
	})
}

func TestWaitingUpdatesEndWithTheirContext(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const patience = 10 * writeTime
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()

		start := time.Now()
		var done atomic.Int64
		var all sync.WaitGroup
		for range 200 {
			all.Go(func() {
				if _, _, err := s.counts.Update(ctx, "n", increment); err == nil {
					done.Add(1)
				} else if !errors.Is(err, context.DeadlineExceeded) || outcome.Of(err) != outcome.NotDone {
					t.Error(err)
				}
			})
		}
		all.Wait()

		if waited := time.Since(start); waited > patience+writeTime { // a slowNode finishes its sleep
			t.Errorf("the last update ended after %v", waited)
		}
		s.wantCount(t, int(done.Load()))
	})
}

// Callers that find nothing left to take do not learn that one by one.
func TestRefusedUpdatesEndTogether(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const callers, tickets = 500, 3
		take := func(sold int) (int, error) {
			if sold == tickets {
				time.Sleep(writeTime / 20)
				return 0, errInjected
			}
			return sold + 1, nil
		}

		start := time.Now()
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				if _, _, err := s.counts.Update(t.Context(), "n", take); err != nil && !errors.Is(err, errInjected) {
					t.Error(err)
				}
			})
		}
		all.Wait()

		if rounds := time.Since(start) / writeTime; rounds > 20 {
			t.Errorf("it took as long as %d writes", rounds)
		}
		s.wantCount(t, tickets)
	})
}

func TestWaitingUpdatesEndWithTheNode(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		var closed atomic.Int64
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				if _, _, err := s.counts.Update(t.Context(), "n", increment); errors.Is(err, outcome.ErrClosed) {
					closed.Add(1)
				}
			})
		}
		time.Sleep(2 * writeTime)
		s.node.Close()
		all.Wait()

		if closed.Load() != 19 {
			t.Errorf("%d updates report the end of the node, want 19", closed.Load())
		}
	})
}
