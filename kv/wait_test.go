package kv_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// waiting is a call that may block.
type waiting struct {
	done     bool
	revision kv.Revision
	err      error
}

func start(call func() (kv.Revision, error)) *waiting {
	w := new(waiting)
	go func() {
		w.revision, w.err = call()
		w.done = true
	}()
	return w
}

// state returns the result of the call, or "waits", when nothing happens any more.
func (w *waiting) state() string {
	synctest.Wait()
	if !w.done {
		return "waits"
	}
	return fmt.Sprint(w.revision, w.err)
}

// TestWaitChange waits for changes of the name "a", which may be a key, a lock, a group and an event.
func TestWaitChange(t *testing.T) {
	ctx := context.Background()
	set := func(s *kv.Store, _ *node) { must(s.Set(ctx, "a", nil)) }
	remove := func(s *kv.Store, _ *node) { must(s.Delete(ctx, "a")) }
	other := func(s *kv.Store, _ *node) { must(s.Set(ctx, "ab", nil)); must(s.Set(ctx, "b", nil)) }
	lock := func(_ *kv.Store, n *node) { enter(n, statepb.QueueName_LOCK, "a", "m", 1) }
	group := func(_ *kv.Store, n *node) { enter(n, statepb.QueueName_GROUP, "a", "m", 0) }
	fire := func(s *kv.Store, _ *node) { must(s.Event("a").Fire(ctx)) }
	all := func(do ...func(*kv.Store, *node)) func(*kv.Store, *node) {
		return func(s *kv.Store, n *node) {
			for _, f := range do {
				f(s, n)
			}
		}
	}
	tests := []struct {
		name   string
		before func(*kv.Store, *node)
		at     kv.Revision
		first  string
		then   func(*kv.Store, *node)
		last   string
	}{
		{"any", nil, 0, "waits", set, "1 <nil>"},
		{"any, key exists", set, 0, "waits", set, "2 <nil>"},
		{"at", set, 1, "waits", remove, "2 <nil>"},
		{"not at", all(set, set), 1, "2 <nil>", nil, ""},
		{"deleted since", all(set, remove), 1, "2 <nil>", nil, ""},
		{"at its deletion", all(set, remove), 2, "waits", set, "3 <nil>"},
		{"never existed", other, 1, "0 <nil>", nil, ""},
		{"not reached", set, 3, "1 <nil>", nil, ""},
		{"not reached, missing", other, 3, "0 <nil>", nil, ""},
		{"other names", set, 1, "waits", other, "waits"},
		{"a lock", set, 1, "waits", lock, "3 <nil>"},
		{"a group", set, 1, "waits", group, "3 <nil>"},
		{"an event", set, 1, "waits", fire, "2 <nil>"},
		{"at an event", fire, 1, "waits", fire, "2 <nil>"},
		{"key at the revision, lock created later", all(set, lock), 1, "waits", remove, "4 <nil>"},
		{"lock at the revision, key created later", all(lock, set), 2, "waits", fire, "4 <nil>"},
		{"group at the revision, key created later", all(group, set), 2, "waits", fire, "4 <nil>"},
		{"event at the revision, key created later", all(fire, set), 1, "waits", lock, "4 <nil>"},
		{"none at the revision", all(set, lock, fire, set), 2, "5 <nil>", nil, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, n := newStore(t)
				if test.before != nil {
					test.before(s, n)
				}
				ctx, cancel := context.WithCancelCause(t.Context())
				w := start(func() (kv.Revision, error) { return s.WaitChange(ctx, "a", test.at) })
				if got := w.state(); got != test.first {
					t.Fatalf("at first: %s, want %s", got, test.first)
				}
				if test.then != nil {
					test.then(s, n)
					if got := w.state(); got != test.last {
						t.Fatalf("then: %s, want %s", got, test.last)
					}
				}
				cancel(errInjected)
				if w.state(); w.err != nil {
					wantError(t, w.err, errInjected, outcome.NotDone, "wait for change")
				}
				if !w.done || n.Subscriptions() > 0 {
					t.Errorf("the call or its subscription has not ended: %+v", w)
				}
			})
		})
	}
}

// TestWaitsMissNoChange: a change right after the call has read the state ends the wait.
func TestWaitsMissNoChange(t *testing.T) {
	watch := func(after kv.Revision) func(context.Context, *kv.Store) (kv.Revision, error) {
		return func(ctx context.Context, s *kv.Store) (kv.Revision, error) {
			for c, err := range s.Watch(ctx, "a", after) {
				if c.Key == "a" || err != nil {
					return c.Revision, err
				}
			}
			return 0, nil
		}
	}
	calls := map[string]func(ctx context.Context, s *kv.Store) (kv.Revision, error){
		"change":            func(ctx context.Context, s *kv.Store) (kv.Revision, error) { return s.WaitChange(ctx, "a", 0) },
		"event":             func(ctx context.Context, s *kv.Store) (kv.Revision, error) { return s.Event("a").Wait(ctx, 0) },
		"watch":             watch(1),
		"watch, with state": watch(0),
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, n := newStore(t)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				must(s.Event("b").Fire(ctx))
				n.AfterView = func() {
					if name == "event" {
						must(s.Event("a").Fire(ctx))
					} else {
						must(s.Set(ctx, "a", nil))
					}
				}
				w := start(func() (kv.Revision, error) { return call(ctx, s) })
				if got := w.state(); got != "2 <nil>" {
					t.Errorf("got %s", got)
				}
			})
		})
	}
}

// TestWaitChangeAfterCompaction: a change wakes the caller even if the history has forgotten it already.
func TestWaitChangeAfterCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := replicatest.New(&statepb.Limits{HistoryEvents: 2}).Join()
		s := n.KV()
		writer := n.Cluster().Join().KV()
		w := start(func() (kv.Revision, error) { return s.WaitChange(t.Context(), "a", 0) })
		if got := w.state(); got != "waits" {
			t.Fatal(got)
		}
		n.Delay(true)
		must(writer.Set(t.Context(), "a", nil))
		must(writer.Delete(t.Context(), "a"))
		fill(t, writer, 10, 0)
		n.Delay(false) // all at once
		if got := w.state(); got != "0 <nil>" {
			t.Errorf("got %s", got)
		}
	})
}

func TestWaitsEndWithTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, n := newStore(t)
		change := start(func() (kv.Revision, error) { return s.WaitChange(t.Context(), "a", 0) })
		event := start(func() (kv.Revision, error) { return s.Event("a").Wait(t.Context(), 0) })
		if change.state() != "waits" || event.state() != "waits" {
			t.Fatal("they do not wait")
		}
		n.Close()
		synctest.Wait()
		wantError(t, change.err, outcome.ErrClosed, outcome.NotDone, "wait for change")
		wantError(t, event.err, outcome.ErrClosed, outcome.NotDone, "wait for event")
	})
}

func TestFireChecksAllConditions(t *testing.T) {
	s, _ := newStore(t)
	ctx, e := t.Context(), s.Event("reload")
	stale, current := must(e.Fire(ctx)), must(e.Fire(ctx))

	for _, revisions := range [][2]kv.Revision{{stale, current}, {current, stale}, {stale, current + 1}} {
		_, err := e.Fire(ctx, kv.IfRevision(revisions[0]), kv.IfRevision(revisions[1]))
		conflict, ok := errors.AsType[*kv.ConflictError](err)
		if !ok || conflict.Actual != current || outcome.Of(err) != outcome.NotDone ||
			conflict.Wanted.String() != kv.IfRevision(stale).Of("reload").String() {
			t.Fatalf("%v: got %v", revisions, err)
		}
	}

	_, err := e.Fire(ctx, kv.IfRevision(current).Of("a key"))
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "fire")

	must(e.Fire(ctx, kv.IfRevision(current), kv.IfRevision(current).Of("reload")))
}

func TestEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := newStore(t)
		ctx := t.Context()
		e := s.Event("reload")
		if at := must(e.Revision(ctx)); at != 0 {
			t.Fatalf("at %d", at)
		}
		w := start(func() (kv.Revision, error) { return e.Wait(ctx, 0) })
		must(s.Set(ctx, "reload", nil)) // a key with the same name does not count
		must(s.Event("reload/other").Fire(ctx))
		if got := w.state(); got != "waits" {
			t.Fatal(got)
		}
		first := must(e.Fire(ctx))
		if got := w.state(); got != fmt.Sprint(first, " <nil>") {
			t.Fatal(got)
		}
		if at := must(e.Wait(ctx, 0)); at != first { // it was fired already
			t.Errorf("at %d, want %d", at, first)
		}
		second := must(e.Fire(ctx, kv.IfRevision(first)))
		if at := must(e.Revision(ctx)); at != second || must(e.Wait(ctx, first)) != second {
			t.Errorf("at %d, want %d", at, second)
		}
		_, err := e.Fire(ctx, kv.IfRevision(first))
		conflict, ok := errors.AsType[*kv.ConflictError](err)
		if !ok || conflict.Key != "reload" || conflict.Actual != second || outcome.Of(err) != outcome.NotDone {
			t.Errorf("got %v", err)
		}
		for _, c := range []kv.Condition{kv.IfAbsent(), kv.IfExists(), kv.IfHeld(slot{"lock", "x", 1, 0}), {}} {
			_, err := e.Fire(ctx, c)
			wantError(t, err, kv.ErrInvalid, outcome.NotDone, "fire")
		}
	})
}
