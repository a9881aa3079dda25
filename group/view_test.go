package group_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/group"
)

func TestViewMethods(t *testing.T) {
	v := group.View{Members: []group.MemberInfo{{Name: "a", Token: 7}, {Name: "b", Token: 5}}}

	if leader, ok := v.Leader(); !ok || leader.Name != "a" {
		t.Errorf("Leader: %v, %v", leader, ok)
	}
	if _, ok := (group.View{}).Leader(); ok {
		t.Error("an empty view has a leader")
	}

	for n, want := range map[int]int{-1: 0, 0: 0, 1: 1, 2: 2, 3: 2} {
		if got := v.First(n); len(got) != want || cap(got) != want {
			t.Errorf("First(%d): %v", n, got)
		}
	}

	if found, ok := v.Find(5); !ok || found.Name != "b" {
		t.Errorf("Find(5): %v, %v", found, ok)
	}
	if _, ok := v.Find(6); ok {
		t.Error("found the token 6")
	}
}

func TestExplain(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		ctx := t.Context()
		g := w.nodes[0].Group("db", group.ByPID(1))
		a, errA := g.Join(ctx, group.Name("a"), group.Data([]byte(strings.Repeat("x", 70))))
		b, errB := w.nodes[1].Group("db", group.ByPID(1)).Join(ctx, group.Name("b"))
		if err := errors.Join(errA, errB); err != nil {
			t.Fatal(err)
		}
		if err := g.Revoke(ctx, a.Token()); err != nil {
			t.Fatal(err)
		}

		e, err := w.nodes[1].Group("db").Explain(ctx)
		if err != nil || e.Name != g.Name() || e.Leaders != 1 || len(e.Members) != 2 {
			t.Fatalf("got %v, %v", e, err)
		}
		if m := e.Members[1]; m.Position != 1 || m.Session != w.nodes[1].SessionID() {
			t.Errorf("got %#v", m)
		}

		want := fmt.Sprintf(`group "db": 2 members, in order by PID after the first 1 (revision %d)
  1. "a" on %s, token %d, in the queue for 0s, revoked, data %q… (70 bytes)
  2. "b" on %s (self), token %d, in the queue for 0s
`, w.cluster.Revision(), e.Members[0].Node, a.Token(), strings.Repeat("x", 64), e.Members[1].Node, b.Token())
		if e.String() != want {
			t.Errorf("got\n%v\nwant\n%s", e, want)
		}
	})
}

// TestStale: a stale group returns the copy of a node that is behind; the group itself catches up.
func TestStale(t *testing.T) {
	withCluster(t, 2, func(t *testing.T, w *testCluster) {
		ctx := t.Context()
		w.nodes[1].Delay(true)
		if _, err := w.nodes[0].Group("db").Join(ctx); err != nil {
			t.Fatal(err)
		}

		g := w.nodes[1].Group("db")
		stale := g.Stale()
		if _, err := stale.Leader(ctx); !errors.Is(err, group.ErrNoMember) {
			t.Errorf("Leader: %v", err)
		}
		for view, err := range stale.Watch(ctx) {
			if len(view.Members) != 0 || err != nil {
				t.Errorf("Watch: %v, %v", view, err)
			}
			break
		}

		for _, g := range []*group.Group{g, stale} {
			if members, err := g.Members(ctx); len(members) != 1 || err != nil {
				t.Errorf("Members: %v, %v", members, err)
			}
		}

		ended, cancel := context.WithCancel(ctx)
		cancel()
		if _, err := stale.Members(ended); !errors.Is(err, context.Canceled) {
			t.Errorf("with a context that has ended: %v", err)
		}
	})
}

func TestNilArguments(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, w *testCluster) {
		_, option := w.nodes[0].Group("db", nil).Join(t.Context())
		_, joinOption := w.nodes[0].Group("db").Join(t.Context(), nil)

		for _, err := range []error{option, joinOption, w.nodes[0].Group("db").Lead(t.Context(), 1, nil)} {
			if !errors.Is(err, group.ErrInvalid) {
				t.Errorf("got %v", err)
			}
		}
	})
}
