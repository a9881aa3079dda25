package kv_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

func TestUpdateKeepsLifetime(t *testing.T) {
	s, n := newStore(t)
	ctx, view := t.Context(), kv.Typed[int](s, "", nil)
	want := func(keys string) {
		t.Helper()
		got := ""
		for _, e := range must(s.List(ctx, "")).Entries {
			got += fmt.Sprintf("%s=%s %v %t; ", e.Key, e.Value, e.TTL, e.Ephemeral)
		}
		if got != keys {
			t.Errorf("the keys are %q, want %q", got, keys)
		}
	}

	// Another node has written the keys, and its session stays their owner.
	writer := n.Cluster().Join()
	defer writer.Close()
	theirs := kv.Typed[int](kv.NewStore(writer), "", nil)
	must(theirs.Set(ctx, "both", 0, kv.TTL(time.Minute), kv.Ephemeral()))
	must(theirs.Set(ctx, "ephemeral", 0, kv.Ephemeral()))
	must(theirs.Set(ctx, "given", 0, kv.Ephemeral()))
	must(theirs.Set(ctx, "ttl", 0, kv.TTL(time.Minute)))

	increment := func(n int) (int, error) { return n + 1, nil }
	for _, key := range []string{"both", "ephemeral", "new", "ttl"} {
		must(s.Update(ctx, key, func([]byte) ([]byte, error) {
			n.Cluster().Advance(5 * time.Second) // the function's time counts, too
			return []byte("1"), nil
		}))
		if _, _, err := view.Update(ctx, key, increment, kv.IfExists()); err != nil {
			t.Fatal(err)
		}
	}
	if _, _, err := view.Update(ctx, "given", increment, kv.TTL(time.Hour)); err != nil {
		t.Fatal(err)
	}
	want("both=2 40s true; ephemeral=2 0s true; given=1 1h0m0s false; new=2 0s false; ttl=2 40s false; ")

	n.Cluster().End(writer.SessionID())
	n.Cluster().Advance(40 * time.Second)
	want("given=1 59m20s false; new=2 0s false; ")
}
