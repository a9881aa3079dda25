package keytree

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"pgregory.net/rapid"
)

// number is a value. Half of all numbers expire, in no order, and several at each time.
type number int

func (n number) Expiry() uint64 { return uint64(n % 2 * (n * 761 % 307)) }

func setOne(n *number) { *n = 1 }

// modeled is a view, and the map that it must equal.
type modeled struct {
	view View[number]
	want map[string]number
}

// check reads all keys, and up to limit keys in order.
func (m modeled) check(t rapid.TB, from string, limit int) {
	if m.view.Len() != len(m.want) {
		t.Fatalf("%d keys, want %d", m.view.Len(), len(m.want))
	}
	if _, exists := m.want[from]; exists != (m.view.Get(from) != nil) {
		t.Fatalf("%q: found is %v", from, !exists)
	}

	var got, want []string
	for key, value := range m.want {
		if found := m.view.Get(key); found == nil || *found != value {
			t.Fatalf("%q is missing, or is not %d", key, value)
		}
		if key >= from {
			want = append(want, key)
		}
	}
	slices.Sort(want)
	want = want[:min(limit, len(want))]

	m.view.Ascend(from, func(key string, value *number) bool {
		if *value != m.want[key] {
			t.Fatalf("%q is %d, want %d", key, *value, m.want[key])
		}
		got = append(got, key)
		return len(got) < limit
	})
	if !slices.Equal(got, want) {
		t.Fatalf("from %q: %q, want %q", from, got, want)
	}
}

// checkPages fails if a page keeps what was removed from it. It returns the number of leaves.
func checkPages(t rapid.TB, n node) (leaves int) {
	switch p := n.(type) {
	case *branch:
		checkPage(t, p)
		if p.count < 2 {
			t.Fatalf("a branch has %d children", p.count)
		}
		for _, child := range p.values[:p.count] {
			leaves += checkPages(t, child)
		}
	case *page[number]:
		checkPage(t, p)
		leaves = 1
	}
	return leaves
}

func checkPage[V interface {
	comparable
	Value
}](t rapid.TB, p *page[V]) {
	var earliest uint64
	for _, v := range p.values[:p.count] {
		earliest = earlier(earliest, v.Expiry())
	}
	if p.expiry != earliest {
		t.Fatalf("a page has the expiry %d, and its values %d", p.expiry, earliest)
	}

	if unused := p.values[p.count:]; !slices.Equal(unused, make([]V, len(unused))) {
		t.Fatalf("a page keeps the values %v", unused)
	}
	if used := p.nameBytes(0, p.count); len(p.names) > 4*used {
		t.Fatalf("a page keeps %d bytes for names of %d", len(p.names), used)
	}
}

// names returns n ascending keys. The first is empty, and some are long.
func names(n int) []string {
	keys := make([]string, n)
	for i := 1; i < n; i++ {
		keys[i] = fmt.Sprintf("%06d", i)
		if i%37 == 0 {
			keys[i] += strings.Repeat("é", i%500)
		}
	}
	return keys
}

// The tree equals a map, and each frozen copy equals that map as it was. Changes come in runs, so
// that the tree grows to three levels and shrinks again.
func TestAgainstMap(t *testing.T) {
	keys := names(1400)
	rapid.Check(t, func(t *rapid.T) {
		var tree Tree[number]
		var copies []modeled
		deleted := make(map[*number]number)
		want, writes := make(map[string]number), number(0)

		for range rapid.IntRange(2, 8).Draw(t, "runs") {
			at := rapid.IntRange(0, len(keys)-1).Draw(t, "start")
			step := rapid.SampledFrom([]int{1, len(keys) - 1, 761, 3, 37}).Draw(t, "step")
			deletes := rapid.SampledFrom([]int{0, 10, 1, 9, 5}).Draw(t, "deletes in ten")

			for i := range rapid.SampledFrom([]int{len(keys), 900, 300, 31, 1}).Draw(t, "length") {
				at = (at + step) % len(keys)
				key := keys[at]
				if i%10 < deletes {
					if old, found := tree.Delete(key); old != want[key] || found != (old != 0) {
						t.Fatalf("Delete(%q) = %d, %v; want %d", key, old, found, want[key])
					}
					delete(want, key)
					continue
				}

				tree.Put(key, func(value *number) {
					if *value != want[key] {
						t.Fatalf("Put(%q) passes %d, want %d", key, *value, want[key])
					}
					writes++
					*value, want[key] = writes, writes
				})
			}

			if rapid.Bool().Draw(t, "delete a range") {
				var run []string
				for _, key := range keys[at:rapid.IntRange(at, len(keys)).Draw(t, "end")] {
					if want[key] != 0 {
						run = append(run, key)
					}
				}
				tree.DeleteRun(keys[at], len(run), func(key string, value *number) {
					if key != run[0] {
						t.Fatalf("DeleteRun passes %q, want %q", key, run[0])
					}
					run, deleted[value] = run[1:], want[key]
					delete(want, key)
				})
			}

			checkPages(t, tree.root)
			modeled{tree.View, want}.check(t, keys[at], rapid.IntRange(1, len(keys)).Draw(t, "limit"))
			if rapid.Bool().Draw(t, "freeze") {
				copies = append(copies, modeled{tree.Freeze(), maps.Clone(want)})
			}
		}

		for value, was := range deleted {
			if *value != was {
				t.Fatalf("a deleted value is %d, and was %d", *value, was)
			}
		}
		for _, frozen := range copies {
			frozen.check(t, "", len(keys))
		}
	})
}

// All releases must delete expired keys in this order: by time, then by name.
func TestOrderOfExpiry(t *testing.T) {
	var tree Tree[number]
	keys := names(30_000)
	for n, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(keys)) {
		tree.Put(keys[i], func(value *number) { *value = number(n) })
	}

	all := tree.Freeze()
	expiry := func(key string) uint64 { return all.Get(key).Expiry() }
	keys = slices.DeleteFunc(keys, func(key string) bool { return expiry(key) == 0 })
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(expiry(a), expiry(b)) })

	for _, want := range keys {
		if got := tree.FirstToExpire(); got != want || tree.Expiry() != expiry(want) {
			t.Fatalf("%q expires first, at %d; want %q at %d", got, tree.Expiry(), want, expiry(want))
		}
		tree.Delete(want)
	}
	if tree.Expiry() != 0 {
		t.Errorf("permanent keys expire at %d", tree.Expiry())
	}
}

func TestPagesStayFilled(t *testing.T) {
	const n = 30_000 // four levels
	keys, random := names(n), rand.New(rand.NewPCG(1, 2)).Perm(n)

	for name, order := range map[string]func(int) int{
		"ascending":        func(i int) int { return i },
		"almost ascending": func(i int) int { return i ^ 7 },
		"100 journals":     func(i int) int { return i%100*(n/100) + i/100 },
		"descending":       func(i int) int { return n - 1 - i },
		"random":           func(i int) int { return random[i] },
	} {
		t.Run(name, func(t *testing.T) {
			var tree Tree[number]
			for i := range n {
				tree.Put(keys[order(i)], setOne)
			}
			if each := n / checkPages(t, tree.root); each < pageKeys*7/10 {
				t.Errorf("%d keys in a page", each)
			}

			left := make(map[string]number)
			for i := range n {
				if i%49 == 0 {
					left[keys[order(i)]] = 1
				} else {
					tree.Delete(keys[order(i)])
				}
			}
			if each := len(left) / checkPages(t, tree.root); each < minKeys {
				t.Errorf("%d keys in a page after deletions", each)
			}
			modeled{tree.View, left}.check(t, "", n)
		})
	}
}

func TestRunsLeaveNoSparsePages(t *testing.T) {
	var tree Tree[number]
	keys := names(10_000)
	for _, key := range keys {
		tree.Put(key, setOne)
	}
	for i := 0; i < len(keys); i += 100 {
		tree.DeleteRun(keys[i], 99, func(string, *number) {})
	}
	if leaves := checkPages(t, tree.root); tree.Len() != 100 || leaves > 100/minKeys+1 {
		t.Errorf("%d keys in %d pages", tree.Len(), leaves)
	}

	tree.DeleteRun("", 100, func(string, *number) {})
	modeled{view: tree.View}.check(t, "", 1)
}

// This test is for the race detector.
func TestFrozenCopiesAreReadDuringChanges(t *testing.T) {
	var tree Tree[number]
	var readers sync.WaitGroup
	defer readers.Wait()

	keys := names(2000)
	for i := range keys {
		tree.Put(keys[i*761%len(keys)], setOne)
		tree.Delete(keys[i])
		if i%100 != 0 {
			continue
		}

		frozen := tree.Freeze()
		readers.Go(func() {
			sum := 0
			frozen.Ascend("", func(key string, _ *number) bool {
				sum += int(*frozen.Get(key))
				return true
			})
			if sum != frozen.Len() {
				t.Errorf("read %d keys of %d", sum, frozen.Len())
			}
		})
	}
}
