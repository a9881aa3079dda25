package kv_test

import (
	"errors"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// TestUnchangedMatchesModel: the condition never holds after a change of any kind. Without one it
// holds, unless the history is too short.
func TestUnchangedMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ctx, history := t.Context(), rapid.SampledFrom([]int{3, 1000}).Draw(t, "history")
		m := newModel(replicatest.New(&statepb.Limits{HistoryEvents: uint64(history)}))
		if err := m.record(nil); err != nil {
			t.Fatal(err)
		}

		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			if err := m.write(ctx, drawStep(t, writing)); err != nil {
				t.Fatal(err)
			}

			prefix := rapid.SampledFrom([]string{"", "a", "a/", "b/2", "zz"}).Draw(t, "prefix")
			since := rapid.Uint64Range(0, m.revision()).Draw(t, "since")
			changes := m.changes(func(key string) bool { return strings.HasPrefix(key, prefix) }, since, m.revision())
			forgotten := len(m.changes(func(string) bool { return true }, since, m.revision())) > history

			result := must(m.writer.Commit(ctx, kv.Txn().If(kv.IfUnchanged(prefix, kv.Revision(since)))))
			if result.Succeeded != (len(changes) == 0 && !forgotten) || result.Succeeded != (result.Failed == nil) {
				t.Fatalf("%+v with the changes %q; forgotten: %v", result, changes, forgotten)
			}
		}
	})
}

func TestOnlyOneAddsToEmptyPrefix(t *testing.T) {
	s, _ := newStore(t)
	ctx := t.Context()
	empty := kv.IfUnchanged("jobs/", must(s.List(ctx, "jobs/")).Revision)

	must(s.Set(ctx, "unrelated", nil))
	must(s.Event("jobs/event").Fire(ctx))
	first := must(s.Set(ctx, "jobs/a", nil, empty))

	_, err := s.Set(ctx, "jobs/b", nil, empty)
	conflict, ok := errors.AsType[*kv.ConflictError](err)
	if !ok || conflict.Key != "jobs/" || conflict.Actual != first ||
		!strings.Contains(err.Error(), `wanted no change under "jobs/" since revision 0, but there was one at revision 3`) {
		t.Errorf("the second: %v", err)
	}

	// Neither Of nor Set turns the empty prefix into a key.
	_, err = s.Set(ctx, "other", nil, kv.IfUnchanged("", first-1).Of("other"))
	if _, ok := errors.AsType[*kv.ConflictError](err); !ok {
		t.Errorf("with the empty prefix: %v", err)
	}
}

func TestUnchangedAfterTheHistory(t *testing.T) {
	n := replicatest.New(&statepb.Limits{HistoryEvents: 1}).Join()
	defer n.Close()
	s, ctx := n.KV(), t.Context()

	since := must(s.Set(ctx, "n", []byte("1")))
	must(s.Set(ctx, "other", nil))
	must(s.Set(ctx, "other", nil))

	// Update must not take this for a conflict on its own key, and retry.
	_, _, err := kv.Typed[int](s, "", nil).Update(ctx, "n", func(n int) (int, error) { return n + 1, nil }, kv.IfUnchanged("n", since))
	if conflict, ok := errors.AsType[*kv.ConflictError](err); !ok || conflict.Actual != 0 || !strings.Contains(err.Error(), "no longer remembers") {
		t.Errorf("Update: %v", err)
	}
}
