package kv_test

import (
	"errors"
	"math"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/kv"
)

func wantBoundError(t *testing.T, err error, want kv.BoundError) {
	t.Helper()
	if got, ok := errors.AsType[*kv.BoundError](err); !ok || *got != want || outcome.Of(err) != outcome.NotDone {
		t.Errorf("got %v (%#v), want %#v", err, got, want)
	}
}

func TestAddKeepsItsWindow(t *testing.T) {
	s, n := newStore(t)
	hit := func() (kv.AddResult, error) { return s.Add(t.Context(), "hits", 1, kv.TTL(time.Minute), kv.AtMost(2)) }

	for range 2 {
		for i, ttl := range []time.Duration{time.Minute, 40 * time.Second} {
			got := must(hit())
			read := must(kv.Typed[int64](s, "", nil).Get(t.Context(), "hits"))
			if got != (kv.AddResult{Sum: int64(i + 1), Revision: read.Revision, TTL: ttl}) || read.Value != got.Sum {
				t.Errorf("hit %d: %+v, and Get returns %+v", i+1, got, read)
			}
			n.Cluster().Advance(20 * time.Second)
		}

		_, err := hit()
		wantBoundError(t, err, kv.BoundError{Key: "hits", Value: 2, TTL: 20 * time.Second, Bound: 2})
		n.Cluster().Advance(20 * time.Second)
	}
}

func TestAddGivesTTLToKeysWithoutLifetime(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	must(s.Add(ctx, "permanent", 1))
	must(s.Add(ctx, "permanent", 2, kv.Ephemeral()))
	must(s.Add(ctx, "refunded", -1))
	if got := must(s.Add(ctx, "refunded", 2, kv.TTL(time.Second))); got.TTL != time.Second {
		t.Errorf("a key without a lifetime has got the TTL %v", got.TTL)
	}
	n.Cluster().Advance(time.Second)

	must(s.Add(ctx, "ephemeral", 1, kv.Ephemeral()))
	must(s.Add(ctx, "ephemeral", 1))
	_, err := s.Add(ctx, "ephemeral", 1, kv.Ephemeral(), kv.AtMost(2))
	wantBoundError(t, err, kv.BoundError{Key: "ephemeral", Value: 2, Bound: 2})

	n.Cluster().End(n.SessionID())
	if left := must(s.List(ctx, "")).Entries; len(left) != 1 || string(left[0].Value) != "3" || left[0].TTL != 0 {
		t.Errorf("the keys are %+v", left)
	}
}

func TestBounds(t *testing.T) {
	for name, tc := range map[string]struct {
		delta   int64 // added to 10
		bounds  []kv.AddOption
		refuses *int64
	}{
		"decrease above the upper bound": {-1, []kv.AddOption{kv.AtMost(5)}, nil},
		"increase below the lower bound": {1, []kv.AddOption{kv.AtLeast(20)}, nil},
		"no change":                      {0, []kv.AddOption{kv.AtMost(5), kv.AtLeast(20), nil}, nil},
		"lowest upper bound":             {2, []kv.AddOption{kv.AtMost(20), kv.AtMost(11), kv.AtMost(30), kv.AtLeast(0)}, new(int64(11))},
		"highest lower bound":            {-11, []kv.AddOption{kv.AtLeast(-5), kv.AtLeast(0), kv.AtLeast(-9)}, new(int64(0))},
	} {
		t.Run(name, func(t *testing.T) {
			s, _ := newStore(t)
			must(s.Add(t.Context(), "n", 10))

			got, err := s.Add(t.Context(), "n", tc.delta, tc.bounds...)
			if tc.refuses != nil {
				wantBoundError(t, err, kv.BoundError{Key: "n", Value: 10, Bound: *tc.refuses})
			} else if err != nil || got.Sum != 10+tc.delta {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
}

func TestAddErrors(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	held := must(n.Lock("job").Acquire(ctx))
	must(s.Add(ctx, "largest", math.MaxInt64, kv.IfHeld(held), kv.IfAbsent()))
	must(s.Set(ctx, "text", []byte("one")))
	must(0, held.Release(ctx))
	before := n.Cluster().Revision()

	for key, option := range map[string]kv.AddOption{
		"": nil, "largest": nil, "text": nil, "a": kv.TTL(0), "b": kv.Bound{}, "c": kv.Condition{},
	} {
		_, err := s.Add(ctx, key, 1, option)
		wantError(t, err, kv.ErrInvalid, outcome.NotDone, "add")
	}

	_, err := s.Add(ctx, "n", 1, kv.IfHeld(held))
	wantError(t, err, kv.ErrNotHeld, outcome.NotDone, "add")
	_, err = s.Commit(ctx, kv.Txn().Then(kv.OpAdd("n", 1, kv.IfAbsent())))
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "commit")
	_, err = s.Add(ctx, "n", 1, kv.IfExists())
	if conflict, ok := errors.AsType[*kv.ConflictError](err); !ok || conflict.Key != "n" {
		t.Errorf("IfExists: %v", err)
	}

	if n.Cluster().Revision() != before {
		t.Error("a call that failed has changed a key")
	}
}

func TestAddInTransaction(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	stock := must(s.Add(ctx, "stock", 5))
	sell := kv.Txn().Then(kv.OpAdd("sold", 3, kv.TTL(time.Hour)), kv.OpAdd("stock", -3, kv.AtLeast(0))).Else(kv.OpSet("else", nil))

	first := must(s.Commit(ctx, sell))
	if r := first.Results; r[0].Sum != 3 || r[0].TTL != time.Hour || r[1].Sum != 2 || r[1].Previous != stock.Revision {
		t.Errorf("got %+v", r)
	}

	_, err := s.Commit(ctx, sell)
	wantBoundError(t, err, kv.BoundError{Key: "stock", Value: 2})
	if p := must(s.List(ctx, "")); p.Revision != first.Revision || len(p.Entries) != 2 || string(p.Entries[0].Value) != "3" {
		t.Errorf("after the refusal: %+v", p)
	}
}
