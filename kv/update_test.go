package kv_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/bubble"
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
	writes atomic.Int64 // including those that fail
}

func (n *slowNode) Barrier(ctx context.Context) error {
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
	bubble.Test(t, func(t *testing.T) {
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

// inTurn updates the key "n". It causes a conflict, and calls fn in the next attempt.
func (s slowStore) inTurn(t *testing.T, fn func()) {
	calls := 0
	_, _, err := s.counts.Update(t.Context(), "n", func(n int) (int, error) {
		switch calls++; calls {
		case 1:
			must(s.counts.Set(t.Context(), "n", n))
		case 2:
			fn()
		}
		return n + 1, nil
	})
	if err != nil {
		t.Error(err)
	}
}

func (s slowStore) wantCount(t *testing.T, want int) {
	t.Helper()
	if got := must(s.counts.Get(t.Context(), "n")).Value; got != want {
		t.Errorf("the count is %d, want %d", got, want)
	}
}

func TestUpdatesTakeTurns(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const each = 30
		start := time.Now()
		var all sync.WaitGroup
		all.Go(func() { s.add(t, each) })
		for range each {
			for _, store := range []*kv.Store{s.Store, s.Stale()} {
				all.Go(func() {
					must(store.Update(t.Context(), "n", func(old []byte) ([]byte, error) {
						n, _ := strconv.Atoi(string(old))
						return []byte(strconv.Itoa(n + 1)), nil
					}))
				})
			}
		}
		all.Wait()

		if rounds := time.Since(start) / writeTime; rounds > 3*each+2 {
			t.Errorf("%d updates took as long as %d writes", 3*each, rounds)
		}
		s.wantCount(t, 3*each)
		if writes := s.node.writes.Load(); writes > 2*3*each {
			t.Errorf("%d updates took %d writes", 3*each, writes)
		}
	})
}

func TestUpdateLoopStarvesNoCallerOfItsNode(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const limit = 100
		var done atomic.Bool
		var loop sync.WaitGroup
		updates := 0
		loop.Go(func() {
			faster := kv.Typed[int](s.Stale(), "", nil)
			for ; !done.Load() && updates < limit; updates++ {
				if _, _, err := faster.Update(t.Context(), "n", increment); err != nil {
					t.Error(err)
				}
			}
		})
		s.add(t, 5)
		done.Store(true)
		loop.Wait()

		s.wantCount(t, updates+5)
		if updates == limit {
			t.Error("the other callers waited for the end of the loop")
		}
	})
}

func TestFunctionInTurnStopsNoOtherUpdate(t *testing.T) {
	t.Run("blocks", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			s.inTurn(t, func() { s.add(t, 10) })
			s.wantCount(t, 11)
		})
	})
	t.Run("updates the same key", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			s.inTurn(t, func() {
				if _, _, err := s.counts.Update(t.Context(), "n", increment); err != nil {
					t.Error(err)
				}
			})
			s.wantCount(t, 2)
		})
	})
	t.Run("panics", func(t *testing.T) {
		withSlowStore(t, func(t *testing.T, s slowStore) {
			defer func() {
				if cause := recover(); cause != errInjected {
					t.Errorf("the panic is %v", cause)
				}
				s.add(t, 10)
				s.wantCount(t, 10)
			}()
			s.inTurn(t, func() { panic(errInjected) })
		})
	})
}

// Each function waits, in its turn, for an update of the other one's key.
func TestUpdatesOfTwoKeysDoNotDeadlock(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		var all sync.WaitGroup
		for own, other := range map[string]string{"a": "b", "b": "a"} {
			all.Go(func() {
				calls := 0
				must(s.Update(t.Context(), own, func([]byte) (_ []byte, err error) {
					switch calls++; calls {
					case 1:
						_, err = s.counts.Set(t.Context(), own, 0)
					case 2:
						_, _, err = s.counts.Update(t.Context(), other, increment)
					}
					return []byte("1"), err
				}))
			})
		}
		all.Wait()
	})
}

func TestCanceledUpdateLeavesAtOnce(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		var others sync.WaitGroup
		others.Go(func() { s.add(t, 20) })
		time.Sleep(2 * writeTime)
		synctest.Wait()

		const patience = 3 * writeTime
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		start := time.Now()
		_, _, err := s.counts.Update(ctx, "n", increment)
		wantError(t, err, context.DeadlineExceeded, outcome.NotDone, "update")
		if waited := time.Since(start); waited != patience {
			t.Errorf("it left after %v", waited)
		}

		others.Wait()
		s.wantCount(t, 20)
	})
}

// Callers that find nothing left to take do not learn that one by one.
func TestRefusedUpdatesEndTogether(t *testing.T) {
	withSlowStore(t, func(t *testing.T, s slowStore) {
		const callers, tickets = 200, 3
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

		if rounds := time.Since(start) / writeTime; rounds > 10 {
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
