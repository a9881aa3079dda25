package kv_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

func wantCopy(t *testing.T, m *kv.LiveMap[int], want string) {
	t.Helper()
	synctest.Wait()
	if all := maps.Collect(m.All()); fmt.Sprint(all) != want || m.Len() != len(all) {
		t.Errorf("got %v with the length %d, want %s", all, m.Len(), want)
	}
}

func positive(n int) error {
	if n < 1 {
		return errPort
	}
	return nil
}

func TestFollowAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := newStore(t)
		ctx, view := t.Context(), kv.Typed[int](s, "n/", nil)
		must(view.Set(ctx, "a", 1))
		must(s.Set(ctx, "other", nil))

		var calls []string
		var live *kv.LiveMap[int]
		starting, cancel := context.WithCancel(ctx)
		live = must(view.FollowAll(starting, kv.FollowAllOptions[int]{
			Validate: positive,
			OnError:  func(error) { calls = append(calls, "error") },
			OnChange: func(key string, n int, exists bool) {
				if calls = append(calls, fmt.Sprint(key, n, exists)); key == "a" && !exists {
					if n, _ := live.Get("b"); n != 2 {
						t.Error("the copy has a part of a transaction")
					}
				}
			},
		}))
		defer live.Close()
		cancel() // it bounds only the first read
		wantCopy(t, live, "map[a:1]")

		moved := must(s.Commit(ctx, kv.Txn().Then(view.OpDelete("a"), view.OpSet("b", 2))))
		if wantCopy(t, live, "map[b:2]"); live.Revision() != moved.Revision {
			t.Errorf("at revision %d, want %d", live.Revision(), moved.Revision)
		}

		must(view.Set(ctx, "b", -1))
		must(s.Set(ctx, "n/c", []byte("typo")))
		if wantCopy(t, live, "map[b:2]"); !errors.Is(live.Err(), errPort) {
			t.Errorf("the error is %v", live.Err())
		}

		must(view.Set(ctx, "b", 3))
		must(view.Delete(ctx, "c"))
		if wantCopy(t, live, "map[b:3]"); live.Err() != nil || fmt.Sprint(calls) != "[a1 true a0 false b2 true error error b3 true]" {
			t.Errorf("the calls were %v, and the error is %v", calls, live.Err())
		}

		n.Close()
		if wantCopy(t, live, "map[b:3]"); !errors.Is(live.Err(), outcome.ErrClosed) {
			t.Errorf("after the node has ended: %v", live.Err())
		}
	})
}

func TestFollowAllWithRejectedFirstValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		ctx, view := t.Context(), kv.Typed[int](s, "", nil)
		must(view.Set(ctx, "a", 0))
		must(view.Set(ctx, "b", 1))

		_, err := view.FollowAll(ctx, kv.FollowAllOptions[int]{Validate: positive})
		wantError(t, err, errPort, outcome.NotDone, "follow")

		live := must(view.FollowAll(ctx, kv.FollowAllOptions[int]{Validate: positive, StartIncomplete: true}))
		defer live.Close()
		wantCopy(t, live, "map[b:1]")
	})
}

// TestFollowAllAfterResync: a reader that has lost changes hears only of the keys that differ.
func TestFollowAllAfterResync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		ctx, view, proceed := t.Context(), kv.Typed[int](s, "n/", nil), make(chan struct{})

		calls := ""
		live := must(view.FollowAll(ctx, kv.FollowAllOptions[int]{OnChange: func(key string, n int, _ bool) {
			if calls += key; n == 2 {
				<-proceed
			}
		}}))
		defer live.Close()

		must(view.Set(ctx, "a", 1))
		must(view.Set(ctx, "b", 2))
		synctest.Wait()
		must(view.Delete(ctx, "a"))
		must(view.Set(ctx, "c", 3))
		for range 10 { // more than the history keeps
			must(s.Set(ctx, "other", make([]byte, 1<<20)))
		}

		close(proceed)
		if wantCopy(t, live, "map[b:2 c:3]"); calls != "abac" {
			t.Errorf("the calls were %s", calls)
		}
	})
}
