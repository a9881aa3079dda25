package kv_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
)

// stateBytes returns the size of the sampled objects that state machines have allocated, and that
// anything still refers to. The heap as a whole also has the virtual disks.
func stateBytes() (size int) {
	for range 3 { // pools and the profile lag behind
		runtime.GC()
	}

	var records []runtime.MemProfileRecord
	n, ok := runtime.MemProfile(nil, false)
	for ; !ok; n, ok = runtime.MemProfile(records, false) {
		records = make([]runtime.MemProfileRecord, 2*n)
	}

	inState := func(pc uintptr) bool { return strings.Contains(runtime.FuncForPC(pc).Name(), "/raft/state.") }
	for _, r := range records[:n] {
		if slices.ContainsFunc(r.Stack(), inState) {
			size += int(r.InUseBytes())
		}
	}
	return size
}

// The leader, the followers and a learner all free large values. The test fails if one node keeps
// an eighth of them. It must not run in parallel.
func TestMemoryReturnsOnAllNodes(t *testing.T) {
	long.Test(t)
	const nodes, keys, size = 4, 256, 16 << 10

	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = size / 8 // samples nearly every large value

	kithtest.Virtual(t, nodes, kithtest.Options{Seed: 1}, func(t *testing.T, c *kithtest.Cluster) {
		ctx, node := t.Context(), c.Node("bravo")
		store, large := node.KV(), make([]byte, size)

		limits := must(node.Limits(ctx))
		limits.HistoryBytes = 2 * size
		if err := node.SetLimits(ctx, limits); err != nil {
			t.Fatal(err)
		}

		// settled measures after all nodes have applied enough writes to replace the history.
		settled := func() int {
			for _, n := range c.Nodes() {
				must(n.KV().Set(ctx, "other", large))
			}
			for _, n := range c.Nodes() {
				must(n.KV().Get(ctx, "other"))
			}
			return stateBytes()
		}
		before := settled()

		for _, way := range []struct {
			name string
			op   func(key string) kv.Op
		}{
			{"replaced", func(key string) kv.Op { return kv.OpSet(key, []byte("small")) }},
			{"deleted", kv.OpDelete},
		} {
			name := func(i int) string { return fmt.Sprintf("%s/%03d", way.name, i*101%keys) }
			for i := range keys {
				must(store.Commit(ctx, kv.Txn().Then(kv.OpSet(name(i), large), kv.OpSet(name(i)+"/stays", nil))))
			}
			full := settled() - before

			for i := range keys {
				must(store.Commit(ctx, kv.Txn().Then(way.op(name(i)))))
			}
			left := settled() - before

			if full < nodes*keys*size*9/10 || left > keys*size/8 {
				t.Errorf("%s: %d KiB of %d are left", way.name, left>>10, full>>10)
			}
		}
	})
}

// The consumer of a queue remembers the keys that it has taken. Each comes from another version of
// a page. The test must not run in parallel.
func TestKeysOfShortListingsKeepNoPages(t *testing.T) {
	const jobs, size = 1000, 500
	s, _ := newStore(t)
	live := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}

	var taken []string
	for i := range jobs {
		must(s.Set(t.Context(), fmt.Sprintf("%0*d", size, i), nil))
		key := must(s.List(t.Context(), "", kv.Limit(1))).Entries[0].Key
		must(s.Delete(t.Context(), key))
		taken = append(taken, key)
	}

	with := live()
	runtime.KeepAlive(taken)
	if kept := with - live(); kept > 10*jobs*size {
		t.Errorf("%d keys of %d bytes keep %d KiB", jobs, size, kept>>10)
	}
	runtime.KeepAlive(s)
}
