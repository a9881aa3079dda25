package kv_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

func increment(n int) (int, error) { return n + 1, nil }

func TestTypedUpdateLosesNothing(t *testing.T) {
	s, _ := newStore(t)
	counts := kv.Typed[int](s, "counts/", nil)

	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 20 {
				if _, _, err := counts.Update(t.Context(), "a", increment); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()

	interrupted := false
	n, revision, err := counts.Update(t.Context(), "a", func(n int) (int, error) {
		if !interrupted {
			interrupted = true
			must(counts.Set(t.Context(), "a", n+1000))
		}
		return n + 1, nil
	}, kv.TTL(time.Minute))

	item := must(counts.Get(t.Context(), "a"))
	if n != 1161 || err != nil || item.Value != n || item.Revision != revision || item.TTL != time.Minute {
		t.Errorf("got %d at %d, %v; stored: %+v", n, revision, err, item)
	}
}

func TestTypedUpdateErrors(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	counts := kv.Typed[int](s, "counts/", nil)
	held := enter(n, statepb.QueueName_LOCK, "count", "alpha", 1)
	if _, _, err := counts.Update(ctx, "a", increment, kv.IfHeld(held)); err != nil {
		t.Fatal(err)
	}
	leave(n, statepb.QueueName_LOCK, held)
	last := must(s.Set(ctx, "counts/bad", []byte("one")))

	_, _, err := counts.Update(ctx, "a", increment, kv.IfHeld(held))
	wantError(t, err, kv.ErrNotHeld, outcome.NotDone, "set")

	for _, condition := range []kv.Condition{kv.IfAbsent(), kv.IfValue([]byte("7")), kv.IfExists().Of("other")} {
		_, _, err = counts.Update(ctx, "a", increment, condition)
		if _, ok := errors.AsType[*kv.ConflictError](err); !ok {
			t.Errorf("%v: %v", condition, err)
		}
	}

	if _, _, err = counts.Update(ctx, "a", func(int) (int, error) { return 5, errInjected }); err != errInjected {
		t.Errorf("the function's error is returned as %v", err)
	}
	_, _, err = counts.Update(ctx, "bad", increment)
	if _, ok := errors.AsType[*kv.DecodeError](err); !ok {
		t.Errorf("a value that cannot be decoded: %v", err)
	}

	if now := n.Cluster().Revision(); now != uint64(last) {
		t.Errorf("a failed update has written: revision %d, want %d", now, last)
	}
}

func ExampleView_Update() {
	ctx, store := context.Background(), exampleStore()
	visits := kv.Typed[int](store, "visits/", nil)

	for range 2 {
		n, _, err := visits.Update(ctx, "home", func(n int) (int, error) { return n + 1, nil })
		fmt.Println(n, err)
	}
	// Output:
	// 1 <nil>
	// 2 <nil>
}
