package group_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/group"
	"github.com/kith-go/kith/internal/base/outcome"
)

// reader reads a watch, one view at a time.
type reader struct {
	t    *testing.T
	next func() (group.View, error, bool)
	stop func()
}

func read(t *testing.T, views iter.Seq2[group.View, error]) *reader {
	r := &reader{t: t}
	r.next, r.stop = iter.Pull2(views)
	return r
}

func (r *reader) view() group.View {
	r.t.Helper()
	v, err, ok := r.next()
	if !ok || err != nil {
		r.t.Fatalf("the watch has ended: %v", err)
	}
	return v
}

func (r *reader) wants(want ...string) group.View {
	r.t.Helper()
	v := r.view()
	if got := names(v.Members); !slices.Equal(got, want) {
		r.t.Errorf("view of %v, want %v", got, want)
	}
	return v
}

func TestWatch(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		r := read(t, w.nodes[1].Group("g").Watch(t.Context()))
		defer r.stop()
		empty := r.wants()
		member := join(t, w.nodes[0].Group("g"))
		one := r.wants("alpha")
		if one.Revision <= empty.Revision {
			t.Errorf("%+v after %+v", one, empty)
		}
		own := join(t, w.nodes[1].Group("g"))
		r.wants("alpha", "bravo")
		if err := member.Update(t.Context(), []byte("new")); err != nil {
			t.Fatal(err)
		}
		if v := r.view(); string(v.Members[0].Data) != "new" {
			t.Errorf("%+v", v)
		}
		if err := w.nodes[0].Group("g").Revoke(t.Context(), own.Token()); err != nil {
			t.Fatal(err)
		}
		if v := r.view(); !v.Members[1].Revoked {
			t.Errorf("%+v", v)
		}
		leave(t, member)
		leave(t, own)
		r.wants()
	})
}

func TestSlowWatcher(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		g := w.nodes[0].Group("g")
		r := read(t, g.Watch(t.Context()))
		defer r.stop()
		r.wants()
		for i := range 100 {
			join(t, g, group.Name(fmt.Sprint(i)))
		}
		// Changes of groups with other names send no view.
		join(t, w.nodes[0].Group("g2"))
		if v := r.view(); len(v.Members) != 100 {
			t.Errorf("got a view of %d members, want one view with all changes", len(v.Members))
		}
		join(t, w.nodes[0].Group("g3"))
		got := make(chan group.View)
		go func() { got <- r.view() }()
		synctest.Wait()
		select {
		case v := <-got:
			t.Fatalf("a view without a change: %+v", v)
		default:
		}
		join(t, g, group.Name("last"))
		if v := <-got; len(v.Members) != 101 {
			t.Errorf("%d members", len(v.Members))
		}
	})
}

func TestWatchMissesNoChange(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		w.nodes[0].AfterView = func() { join(t, w.nodes[1].Group("g")) }
		r := read(t, w.nodes[0].Group("g").Watch(t.Context()))
		defer r.stop()
		r.wants()
		r.wants("bravo")
	})
}

func TestWatchEnds(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		n := w.nodes[0]
		ctx, cancel := context.WithCancel(t.Context())
		r := read(t, n.Group("g").Watch(ctx))
		r.wants()
		go cancel()
		if v, err, ok := r.next(); ok {
			t.Errorf("want no further element after the end of ctx, got %v, %v", v, err)
		}
		for range n.Group("g").Watch(t.Context()) {
			break
		}
		if n.Subscriptions() != 0 {
			t.Errorf("%d subscriptions left", n.Subscriptions())
		}
		n.BarrierError = outcome.ErrNoQuorum
		for _, err := range n.Group("g").Watch(t.Context()) {
			if !errors.Is(err, outcome.ErrNoQuorum) {
				t.Errorf("no majority: %v", err)
			}
		}
		if _, err := n.Group("g").Members(t.Context()); !errors.Is(err, outcome.ErrNoQuorum) {
			t.Errorf("no majority: %v", err)
		}
		n.BarrierError = nil
		local := read(t, n.Group("g").Watch(t.Context()))
		defer local.stop()
		local.wants()
		n.Close()
		if _, err, ok := local.next(); !ok || !errors.Is(err, outcome.ErrClosed) {
			t.Errorf("closed: %v", err)
		}
		if _, err, ok := local.next(); ok {
			t.Errorf("after the end: %v", err)
		}
	})
}

func TestWatchAfterSnapshot(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		n := w.nodes[1]
		join(t, w.nodes[0].Group("g"))
		r := read(t, n.Group("g").Watch(t.Context()))
		defer r.stop()
		r.wants("alpha")
		n.Delay(true)
		join(t, w.nodes[0].Group("g"), group.Name("second"))
		n.Install()
		r.wants("alpha", "second")
	})
}
