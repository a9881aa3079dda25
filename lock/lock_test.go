package lock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/lock"
)

func TestMain(m *testing.M) { leak.Main(m) }

var (
	_ kv.Holder = (*lock.Held)(nil)

	errInjected = errors.New("injected")
)

type node = replicatest.Node

// nodes returns count nodes of a new cluster, which end with the test.
func nodes(t testing.TB, count int) (*replicatest.Cluster, []*node) {
	c := replicatest.New(nil)
	all := make([]*node, count)
	for i := range all {
		all[i] = c.Join()
		t.Cleanup(all[i].Close)
	}
	return c, all
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func wantError(t *testing.T, err, want error, what outcome.Outcome) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
	if e, ok := errors.AsType[*outcome.Error](err); !ok || e.Op == "" || e.Outcome != what {
		t.Fatalf("got %v (%#v), want the outcome to be %v", err, e, what)
	}
}

// slots returns the length of the lock's queue.
func slots(c *replicatest.Cluster, name string) int {
	return len(c.Queue(statepb.QueueName_LOCK, name))
}

func names(all []lock.Contender) string {
	var b strings.Builder
	for _, c := range all {
		b.WriteString(c.Name + " ")
	}
	return strings.TrimSpace(b.String())
}

func TestAcquireAndRelease(t *testing.T) {
	c, n := nodes(t, 2)
	ctx := t.Context()
	first := must(n[0].Lock("a", lock.Data([]byte("why"))).Acquire(ctx))
	before := c.Entries()
	_, err := n[1].Lock("a").TryAcquire(ctx)
	wantError(t, err, lock.ErrHeld, outcome.NotDone)
	held, ok := errors.AsType[*lock.HeldError](err)
	if !ok || held.Holder.Name != "alpha" || held.Holder.Node != "alpha" || held.Holder.Token != first.Token() {
		t.Fatalf("got %+v", held)
	}
	if first.Context().Err() != nil {
		t.Error(context.Cause(first.Context()))
	}
	if err := first.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if cause := context.Cause(first.Context()); cause != lock.ErrReleased {
		t.Errorf("the cause is %v", cause)
	}
	if err := first.Release(ctx); err != nil {
		t.Errorf("released again: %v", err)
	}
	second := must(n[1].Lock("a").TryAcquire(ctx))
	if second.Token() <= first.Token() {
		t.Errorf("tokens %d, %d", first.Token(), second.Token())
	}
	if err := second.Release(ctx); err != nil {
		t.Fatal(err)
	}
	if got := c.Entries() - before; got != 5 { // TryAcquire, Release, a session, TryAcquire, Release
		t.Errorf("%d entries", got)
	}
	if slots(c, "a") != 0 {
		t.Error("a slot is left")
	}
}

// TestLockTakesTwoEntries: Acquire and Release write one entry each.
func TestLockTakesTwoEntries(t *testing.T) {
	c, n := nodes(t, 1)
	ctx := t.Context()
	l := n[0].Lock("a")
	must(0, must(l.Acquire(ctx)).Release(ctx))
	before := c.Entries()
	must(0, must(l.Acquire(ctx)).Release(ctx))
	if got := c.Entries() - before; got != 2 {
		t.Errorf("%d entries", got)
	}
	if n[0].Subscriptions() != 0 {
		wait.Until(t, "the background work is done", func() bool { return n[0].Subscriptions() == 0 })
	}
}

func TestOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 3)
		var order []string
		first := must(n[0].Lock("a").Acquire(t.Context()))
		for i := range 9 { // callers on one node are separate contenders
			who := n[(i+1)%3]
			go func() {
				held := must(who.Lock("a").Acquire(t.Context()))
				order = append(order, who.Name)
				must(0, held.Release(t.Context()))
			}()
			synctest.Wait()
		}
		const want = "bravo charlie alpha bravo charlie alpha bravo charlie alpha"
		l := n[1].Lock("a")
		if e := must(l.Explain(t.Context())); names(e.Waiters) != want || names(e.Holders) != "alpha" {
			t.Errorf("got %+v", e)
		}
		must(0, first.Release(t.Context()))
		synctest.Wait()
		if got := strings.Join(order, " "); got != want || slots(c, "a") != 0 {
			t.Errorf("got %s", got)
		}
	})
}

func TestSemaphore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 2)
		ctx := t.Context()
		limit := lock.Limit(3)
		var held []*lock.Held
		for i := range 3 {
			held = append(held, must(n[i%2].Lock("a", limit).TryAcquire(ctx)))
		}
		_, err := n[0].Lock("a", limit).TryAcquire(ctx)
		wantError(t, err, lock.ErrHeld, outcome.NotDone)
		var got []*lock.Held
		for range 2 {
			go func() { got = append(got, must(n[1].Lock("a", limit).Acquire(ctx))) }()
			synctest.Wait()
		}
		must(0, held[1].Release(ctx)) // not the first holder
		synctest.Wait()
		if len(got) != 1 {
			t.Fatalf("%d acquired the lock", len(got))
		}
		must(0, held[0].Release(ctx))
		synctest.Wait()
		if len(got) != 2 {
			t.Fatalf("%d acquired the lock", len(got))
		}
		for _, h := range append(got, held[2]) {
			if h.Context().Err() != nil {
				t.Error(context.Cause(h.Context()))
			}
			must(0, h.Release(ctx))
		}
		if slots(c, "a") != 0 {
			t.Error("a slot is left")
		}
	})
}

func TestInvalidArguments(t *testing.T) {
	_, all := nodes(t, 1)
	n, ctx := all[0], t.Context()
	for _, test := range []struct {
		what, lock string
		option     lock.Option
		want       error
	}{
		{"no name", "", lock.Limit(1), lock.ErrInvalid},
		{"not UTF-8", "a\xff", lock.Limit(1), lock.ErrInvalid},
		{"10 KB", strings.Repeat("x", 10<<10), lock.Limit(1), lock.ErrTooLarge},
		{"limit 0", "a", lock.Limit(0), lock.ErrInvalid},
		{"limit -1", "a", lock.Limit(-1), lock.ErrInvalid},
		{"2 MiB of data", "a", lock.Data(make([]byte, 2<<20)), lock.ErrTooLarge},
	} {
		for _, acquire := range []func(context.Context) (*lock.Held, error){
			n.Lock(test.lock, test.option).Acquire, n.Lock(test.lock, test.option).TryAcquire,
		} {
			_, err := acquire(ctx)
			if err == nil {
				t.Fatalf("%s: acquired", test.what)
			}
			wantError(t, err, test.want, outcome.NotDone)
		}
	}
	for _, name := range []string{"a b", "/", "ü/\x00\n", strings.Repeat("y", 1<<10)} {
		must(0, must(n.Lock(name).Acquire(ctx)).Release(ctx))
	}
}

// TestClusterErrors: calls return the errors of the cluster.
func TestClusterErrors(t *testing.T) {
	n := replicatest.New(&statepb.Limits{QueueSlots: 2, StateBytes: 8 << 10}).Join()
	defer n.Close()
	ctx := t.Context()
	must(n.Lock("a", lock.Limit(2)).Acquire(ctx))
	must(n.Lock("a", lock.Limit(2)).Acquire(ctx))
	_, err := n.Lock("a", lock.Limit(2)).Acquire(ctx)
	wantError(t, err, lock.ErrFull, outcome.NotDone)
	_, err = n.Lock("b", lock.Data(make([]byte, 1<<20))).Acquire(ctx)
	wantError(t, err, lock.ErrQuota, outcome.NotDone)
	wantError(t, n.Lock("a").Revoke(ctx, 7), lock.ErrNotHeld, outcome.NotDone)
	n.BeforePropose = func(context.Context, *statepb.Command) error { return errInjected }
	_, err = n.Lock("c").Acquire(ctx)
	wantError(t, err, errInjected, outcome.NotDone)
	_, err = n.Lock("c").Explain(ctx)
	wantError(t, err, errInjected, outcome.NotDone)
	wantError(t, n.Lock("a").Revoke(ctx, 7), errInjected, outcome.NotDone)
	n.BeforePropose = nil
	n.AfterPropose = func(context.Context, *statepb.Command) error { return errInjected }
	wantError(t, n.Lock("a").Revoke(ctx, 7), errInjected, outcome.Unknown)
}

func TestExplain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := nodes(t, 2)
		ctx := t.Context()
		held := must(n[0].Lock("a", lock.Data([]byte("cleaning"))).Acquire(ctx))
		done := make(chan *lock.Held)
		go func() { done <- must(n[1].Lock("a").Acquire(ctx)) }()
		synctest.Wait()
		c.Advance(3 * time.Second)
		must(0, n[0].Lock("a").Revoke(ctx, held.Token()))
		e := must(n[1].Lock("a").Explain(ctx))
		if len(e.Holders) != 1 || len(e.Waiters) != 1 || e.Revision != c.Revision() {
			t.Fatalf("got %+v", e)
		}
		h, w := e.Holders[0], e.Waiters[0]
		if h.Age != 3*time.Second || h.Token != held.Token() || !h.Revoked || h.Node != "alpha" || string(h.Data) != "cleaning" {
			t.Errorf("holder: %+v", h)
		}
		if w.Name != "bravo" || w.Node != "bravo" || w.Revoked {
			t.Errorf("waiter: %+v", w)
		}
		must(0, held.Release(ctx))
		must(0, (<-done).Release(ctx))
	})
}

// TestIfHeld: a write with kv.IfHeld fails when the lock is no longer held.
func TestIfHeld(t *testing.T) {
	c, n := nodes(t, 2)
	ctx := t.Context()
	store := n[0].KV()
	held := must(n[0].Lock("a").Acquire(ctx))
	must(store.Set(ctx, "k", []byte("1"), kv.IfHeld(held)))
	c.End(n[0].SessionID())
	must(n[1].Lock("a").Acquire(ctx))
	_, err := store.Set(ctx, "k", []byte("2"), kv.IfHeld(held)) // after a pause
	if !errors.Is(err, kv.ErrNotHeld) || outcome.Of(err) != outcome.NotDone {
		t.Errorf("got %v", err)
	}
	var item state.Item
	c.View(func(m *state.Machine) { item, _ = m.Get("k") })
	if string(item.Value) != "1" {
		t.Errorf("the value is %q", item.Value)
	}
}
