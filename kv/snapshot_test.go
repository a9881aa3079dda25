package kv_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/testutil/replicatest"
	"github.com/kith-go/kith/kv"
)

// TestSnapshotsMatchModel: each snapshot shows the keys of its revision, whatever happens later.
func TestSnapshotsMatchModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(replicatest.New(nil))
		reader := m.cluster.Join()
		reader.Delay(true)

		var snapshots []*kv.Snapshot
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			if err := m.write(t.Context(), drawStep(t, writing)); err != nil {
				t.Fatal(err)
			}
			if rapid.Bool().Draw(t, "install") {
				reader.Install()
			}

			s := must(reader.KV().Snapshot(t.Context()))
			if uint64(s.Revision()) != m.revision() {
				t.Fatalf("a snapshot of revision %d after a write at %d", s.Revision(), m.revision())
			}
			snapshots = append(snapshots, s)
		}
		reader.Close()

		for _, s := range snapshots {
			keys := m.at(uint64(s.Revision()))
			if page := must(s.List("")); page.Revision != s.Revision() || !slices.Equal(keysOf(page.Entries), slices.Sorted(maps.Keys(keys))) {
				t.Fatalf("at revision %d: %+v; want %v", s.Revision(), page, keys)
			}

			for _, key := range modelKeys {
				want := keys[key]
				e, err := s.Get(key)
				if string(e.Value) != want.text || uint64(e.Revision) != want.revision || errors.Is(err, kv.ErrNotFound) != (want.revision == 0) {
					t.Fatalf("%q at revision %d: %+v, %v; want %+v", key, s.Revision(), e, err, want)
				}
				clear(e.Value) // it belongs to the caller
			}
		}
	})
}

func TestSnapshotCopiesNothing(t *testing.T) {
	s, _ := newStore(t)
	fill(t, s, 5000, 8)
	if n := testing.AllocsPerRun(10, func() { must(s.Stale().Snapshot(t.Context())) }); n > 6 {
		t.Errorf("%v allocations", n)
	}
}

func TestSnapshotErrors(t *testing.T) {
	s, n := newStore(t)
	snapshot := must(s.Snapshot(t.Context()))
	_, err := snapshot.Get("\xff")
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "get")
	_, err = snapshot.List("\xff")
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "list")
	_, err = s.List(t.Context(), "", kv.Delimiter("\xc3"))
	wantError(t, err, kv.ErrInvalid, outcome.NotDone, "list")

	n.BarrierError = errInjected
	_, err = s.Snapshot(t.Context())
	wantError(t, err, errInjected, outcome.NotDone, "snapshot")
	must(s.Stale().Snapshot(t.Context()))
}

// TestDelimiterMatchesModel compares listings and their pages with one that looks at every key.
func TestDelimiterMatchesModel(t *testing.T) {
	text := func(least, most int) *rapid.Generator[string] {
		return rapid.StringOfN(rapid.RuneFrom([]rune("a//.0é\U0010ffff")), least, most, -1)
	}

	rapid.Check(t, func(t *rapid.T) {
		s, ctx := newNode().KV(), t.Context()
		prefix, delimiter, after := text(0, 1).Draw(t, "prefix"), text(0, 2).Draw(t, "delimiter"), text(0, 3).Draw(t, "after")
		directories := make(map[string]bool)
		for _, key := range rapid.SliceOfN(text(1, 5), 0, 40).Draw(t, "keys") {
			must(s.Set(ctx, key, []byte("v")))
			rest, inside := strings.CutPrefix(key, prefix)
			first, _, nested := strings.Cut(rest, delimiter)
			if nested = nested && delimiter != ""; nested {
				key = prefix + first + delimiter
			}
			if inside && key > after {
				directories[key] = nested
			}
		}
		want := slices.Sorted(maps.Keys(directories))

		var all, paged []kv.Entry
		for e, err := range s.All(ctx, prefix, kv.Delimiter(delimiter), kv.After(after)) {
			if err != nil || e.Directory != directories[e.Key] || e.Directory != (e.Value == nil) {
				t.Fatalf("%+v, %v", e, err)
			}
			all = append(all, e)
		}

		limit := kv.Limit(rapid.IntRange(1, 3).Draw(t, "limit"))
		for more := true; more; more = after != "" {
			page := must(s.List(ctx, prefix, kv.Delimiter(delimiter), kv.After(after), limit))
			paged, after = append(paged, page.Entries...), page.Next
		}

		if !slices.Equal(keysOf(all), want) || !slices.Equal(keysOf(paged), want) {
			t.Fatalf("All has %q, the pages %q; want %q", keysOf(all), keysOf(paged), want)
		}
	})
}
