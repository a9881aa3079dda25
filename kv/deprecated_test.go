//lint:file-ignore SA1019 This file tests the deprecated names.

package kv_test

import (
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith/kv"
)

func TestDeprecatedOperations(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	must(s.Commit(ctx, kv.Txn().Then(kv.Put("a", nil), kv.Put("b/1", nil), kv.Put("b/2", nil))))

	r := must(s.Commit(ctx, kv.Txn().Then(
		kv.Put("c", []byte("new"), kv.TTL(time.Hour)), kv.Get("c"), kv.Delete("a"), kv.DeletePrefix("b/"),
	))).Results

	if string(r[1].Value) != "new" || r[2].Deleted != 1 || r[3].Deleted != 2 {
		t.Errorf("got %+v", r)
	}
	if left := must(s.List(ctx, "")).Entries; len(left) != 1 || left[0].TTL != time.Hour {
		t.Errorf("the store has %+v", left)
	}
}

func TestDeprecatedFire(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	event := s.Event("reload")

	first := must(s.Fire(ctx, event.Name()))
	second := must(s.Fire(ctx, "reload", kv.IfRevision(first)))
	if got := must(event.Revision(ctx)); got != second || second <= first {
		t.Errorf("fired at %d and %d, but the event is at %d", first, second, got)
	}

	_, err := s.Fire(ctx, "reload", kv.IfRevision(first))
	if conflict, ok := errors.AsType[*kv.ConflictError](err); !ok || conflict.Actual != second {
		t.Errorf("with an old revision: %v", err)
	}
}

func TestDeprecatedItemOfChange(t *testing.T) {
	s, _ := newStore(t)
	view := kv.Typed(s, "n/", kv.JSON[int]())
	revision := must(view.Set(t.Context(), "a", 7))

	for c, err := range view.Watch(t.Context(), 0) {
		if err != nil || c.Item.Key != "a" || c.Item.Value != 7 || c.Item.Revision != revision {
			t.Errorf("got %+v, %v", c.Item, err)
		}
		break
	}
}
