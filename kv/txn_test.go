package kv_test

import (
	"reflect"
	"testing"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

func TestTxnIsOneChange(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	a := must(s.Set(ctx, "a", []byte("1")))
	must(s.Set(ctx, "p/1", nil))
	must(s.Set(ctx, "p/2", nil))
	txn := kv.Txn().Then(
		kv.OpSet("a", []byte("2")), kv.OpGet("a"), kv.OpDelete("a"), kv.OpGet("a"),
		kv.OpDeletePrefix("p/"), kv.OpSet("b", []byte("3")), kv.OpDelete("gone"),
	)
	r := must(s.Commit(ctx, txn))
	want := kv.TxnResult{Succeeded: true, Revision: a + 3, Results: []kv.OpResult{
		{Previous: a},
		{Found: true, Value: []byte("2"), Revision: a + 3, Created: a},
		{Previous: a + 3, Deleted: 1},
		{},
		{Deleted: 2},
		{},
		{},
	}}
	if !reflect.DeepEqual(r, want) {
		t.Errorf("got %+v\nwant %+v", r, want)
	}
	if p := must(s.List(ctx, "")); len(p.Entries) != 1 || p.Entries[0].Revision != r.Revision || p.Revision != r.Revision {
		t.Errorf("got %+v", p)
	}
	// A transaction can be committed again.
	if again := must(s.Commit(ctx, txn)); again.Revision != r.Revision+1 || again.Results[5].Previous != r.Revision {
		t.Errorf("again: %+v", again)
	}
	if nothing := must(s.Commit(ctx, kv.Txn())); !nothing.Succeeded || nothing.Revision != r.Revision+1 {
		t.Errorf("empty transaction: %+v", nothing)
	}
}

func TestTxnValuesAreCopies(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	must(s.Set(ctx, "a", []byte("value")))
	read := kv.Txn().Then(kv.OpGet("a"))
	must(s.Commit(ctx, read)).Results[0].Value[0] = 'X'
	if got := must(s.Commit(ctx, read)).Results[0].Value; string(got) != "value" {
		t.Errorf("got %q", got)
	}
}

func TestTxnConditions(t *testing.T) {
	lock := slot{"lock", "held", 3, 0}
	tests := []struct {
		name       string
		conditions []kv.Condition
		succeeds   bool
	}{
		{"none", nil, true},
		{"revision", []kv.Condition{kv.IfRevision(1).Of("there")}, true},
		{"other revision", []kv.Condition{kv.IfRevision(2).Of("there")}, false},
		{"absent", []kv.Condition{kv.IfAbsent().Of("there")}, false},
		{"two keys", []kv.Condition{kv.IfRevision(1).Of("there"), kv.IfAbsent().Of("gone")}, true},
		{"two keys, one missing", []kv.Condition{kv.IfRevision(1).Of("there"), kv.IfExists().Of("gone")}, false},
		{"two on one key", []kv.Condition{kv.IfRevision(1).Of("there"), kv.IfValue([]byte("v")).Of("there")}, true},
		{"value", []kv.Condition{kv.IfValue([]byte("w")).Of("there")}, false},
		{"held", []kv.Condition{kv.IfHeld(lock), kv.IfExists().Of("there")}, true},
		{"not held", []kv.Condition{kv.IfHeld(slot{"lock", "held", 4, 0})}, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s, n := newStore(t)
			must(s.Set(t.Context(), "there", []byte("v")))
			enter(n, 0, "held", "m", 1)
			before := n.Cluster().Revision()
			r := must(s.Commit(t.Context(), kv.Txn().If(test.conditions...).Then(kv.OpSet("then", nil)).Else(kv.OpGet("there"))))
			if r.Succeeded != test.succeeds || len(r.Results) != 1 || r.Results[0].Found == test.succeeds {
				t.Errorf("got %+v", r)
			}
			if changed := n.Cluster().Revision() > before; changed != test.succeeds || uint64(r.Revision) != n.Cluster().Revision() {
				t.Errorf("changed: %v; %+v", changed, r)
			}
		})
	}
}

func TestInvalidTxn(t *testing.T) {
	s, _ := newStore(t)
	for name, txn := range map[string]*kv.Transaction{
		"condition without a key": kv.Txn().If(kv.IfAbsent()),
		"empty condition":         kv.Txn().If(kv.Condition{}),
		"empty operation":         kv.Txn().Then(kv.Op{}),
		"empty operation in else": kv.Txn().Else(kv.Op{}),
	} {
		_, err := s.Commit(t.Context(), txn)
		if err == nil {
			t.Fatalf("%s: accepted", name)
		}
		wantError(t, err, kv.ErrInvalid, outcome.NotDone, "commit")
	}
}

// A higher limit for values does not raise the limit for a write.
func TestLargestValue(t *testing.T) {
	s := replicatest.New(&statepb.Limits{ValueBytes: 16 << 20}).Join().KV()
	value := make([]byte, kv.MaxTxn)

	must(s.Set(t.Context(), "key", value[:kv.MaxTxn-64]))
	_, err := s.Set(t.Context(), "key", value)
	wantError(t, err, kv.ErrTooLarge, outcome.NotDone, "set")
}

func TestMaxTxn(t *testing.T) {
	s, _ := newStore(t)
	txn := kv.Txn()
	for range 32 {
		txn.Then(kv.OpSet("key", make([]byte, kv.MaxTxn/32)))
	}

	_, err := s.Commit(t.Context(), txn)
	wantError(t, err, kv.ErrTooLarge, outcome.NotDone, "commit")
}

func TestTxnNamesFailedCondition(t *testing.T) {
	s, n := newStore(t)
	ctx := t.Context()
	must(s.Set(ctx, "a", []byte("1")))
	held := must(n.Lock("job").Acquire(ctx))
	if err := held.Release(ctx); err != nil {
		t.Fatal(err)
	}

	holds, alsoFails := kv.IfExists().Of("a"), kv.IfExists().Of("c")
	for _, want := range []struct {
		condition kv.Condition
		actual    kv.Revision
		text      string
	}{
		{kv.IfAbsent().Of("a"), 1, `wanted "a" not to exist, but it is at revision 1`},
		{kv.IfRevision(7).Of("b"), 0, `wanted "b" at revision 7, but it does not exist`},
		{kv.IfHeld(held), 0, `wanted "job" held with token 3, but it is not held`},
	} {
		f := must(s.Commit(ctx, kv.Txn().If(holds).If(want.condition, alsoFails))).Failed
		if f == nil || *f != (kv.FailedCondition{Index: 1, Condition: want.condition, Actual: want.actual}) || f.String() != want.text {
			t.Errorf("%v; want %s", f, want.text)
		}
	}

	if f := must(s.Commit(ctx, kv.Txn().If(holds))).Failed; f != nil {
		t.Errorf("all conditions hold: %v", f)
	}
}

func TestTxnCloneIsIndependent(t *testing.T) {
	s, _ := newStore(t)
	original := kv.Txn().If(kv.IfAbsent().Of("missing"))
	for range 3 { // so that there is spare capacity
		original.Then(kv.OpSet("shared", nil))
	}

	clone := original.Clone().Then(kv.OpSet("clone", nil))
	original.Then(kv.OpSet("original", nil)).If(kv.IfAbsent().Of("clone"))

	if r := must(s.Commit(t.Context(), clone)); !r.Succeeded || len(r.Results) != 4 {
		t.Errorf("the clone: got %+v", r)
	}
	if r := must(s.Commit(t.Context(), original)); r.Succeeded {
		t.Errorf("the original: got %+v, although the clone has written its key", r)
	}
}
