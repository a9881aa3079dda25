package plan

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/shard/internal/record"
)

func drawWeights(t *rapid.T, least int) []int {
	most := rapid.SampledFrom([]int{1, 1, 4, record.MaxWeight}).Draw(t, "highest weight")
	return rapid.SliceOfN(rapid.IntRange(1, most), least, 12).Draw(t, "weights")
}

// drawAssignment returns any assignment, however unbalanced.
func drawAssignment(t *rapid.T, workers int) assignment {
	count := rapid.IntRange(1, 150).Draw(t, "count")
	indexes := rapid.SliceOfN(rapid.IntRange(none, workers-1), count, count)
	return assignment{indexes.Draw(t, "owners"), indexes.Draw(t, "successors")}
}

func moves(before, after assignment) (n int) {
	for i := range before.owners {
		if before.owners[i] != after.owners[i] {
			n++
		}
	}
	return n
}

// bounds returns the exact share of each worker, rounded down and up.
func bounds(count int, weights []int) (low, high []int) {
	sum := 0
	for _, w := range weights {
		sum += w
	}

	for _, w := range weights {
		low, high = append(low, count*w/sum), append(high, (count*w+sum-1)/sum)
	}
	return low, high
}

// without returns a after a worker has gone and its successors have taken over.
func without(a assignment, gone int) assignment {
	renumber := func(w int) int {
		switch {
		case w == gone:
			return none
		case w > gone:
			return w - 1
		}
		return w
	}

	result := unassigned(len(a.owners))
	for i, owner := range a.owners {
		if owner == gone {
			result.owners[i] = renumber(a.successors[i])
		} else {
			result.owners[i], result.successors[i] = renumber(owner), renumber(a.successors[i])
		}
	}
	return result
}

func TestAssignIsBalanced(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 1)
		a := assign(weights, constraints{}, drawAssignment(t, len(weights)))

		low, high := bounds(len(a.owners), weights)
		for w, n := range countOwned(len(weights), a.owners) {
			if n < low[w] || n > high[w] {
				t.Fatalf("worker %d has %d shards, want %d to %d", w, n, low[w], high[w])
			}
		}

		for i, owner := range a.owners {
			if successor := a.successors[i]; owner == none || successor == owner || (successor == none) != (len(weights) == 1) {
				t.Fatalf("shard %d has the owner %d and the successor %d", i, owner, successor)
			}
		}
	})
}

// TestAssignMovesFewest compares with all ways to round the shares.
func TestAssignMovesFewest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 1)
		current := drawAssignment(t, len(weights))
		count, has := len(current.owners), countOwned(len(weights), current.owners)
		low, high := bounds(count, weights)

		fewest := count
		for up := range 1 << len(weights) {
			total, kept := 0, 0
			for w := range weights {
				share := min(low[w]+up>>w&1, high[w])
				total, kept = total+share, kept+min(share, has[w])
			}
			if total == count {
				fewest = min(fewest, count-kept)
			}
		}

		if n := moves(current, assign(weights, constraints{}, current)); n != fewest {
			t.Fatalf("%d moves, but %d are enough", n, fewest)
		}
	})
}

func TestAssignIsPureAndStable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 1)
		current := drawAssignment(t, len(weights))
		saved := assignment{slices.Clone(current.owners), slices.Clone(current.successors)}
		equal := func(a, b assignment) bool {
			return slices.Equal(a.owners, b.owners) && slices.Equal(a.successors, b.successors)
		}

		a := assign(weights, constraints{}, current)
		if !equal(current, saved) || !equal(a, assign(weights, constraints{}, current)) {
			t.Fatal("assign is not pure")
		}
		if again := assign(weights, constraints{}, a); !equal(a, again) {
			t.Fatalf("%v became %v", a, again)
		}
	})
}

// TestAssignThroughJoinsAndLosses has workers of equal weight come and go.
func TestAssignThroughJoinsAndLosses(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		count, workers := rapid.IntRange(1, 300).Draw(t, "count"), 1
		replan := func(a assignment) assignment { return assign(slices.Repeat([]int{1}, workers), constraints{}, a) }
		a := replan(unassigned(count))

		join := func(t *rapid.T) {
			workers++
			next := replan(a)
			if n := moves(a, next); n != count/workers || countOwned(workers, next.owners)[workers-1] != n {
				t.Fatalf("%d moves for worker %d, want %d, all to it", n, workers, count/workers)
			}
			a = next
		}

		lose := func(t *rapid.T) {
			if workers == 1 {
				t.Skip("the last worker stays")
			}

			gone := rapid.IntRange(0, workers-1).Draw(t, "gone")
			had := slices.Delete(countOwned(workers, a.owners), gone, gone+1)
			workers--
			takenOver := without(a, gone)

			gains := countOwned(workers, takenOver.owners)
			for w := range gains {
				gains[w] -= had[w]
			}
			if slices.Max(gains)-slices.Min(gains) > 1 {
				t.Fatalf("the successors gain %v", gains)
			}

			if a = replan(takenOver); moves(takenOver, a) > 0 {
				t.Fatalf("%d more moves after the successors have taken over", moves(takenOver, a))
			}
		}

		t.Repeat(map[string]func(*rapid.T){"join": join, "join again": join, "lose": lose})
	})
}

func TestSuccessorsFollowWeights(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := drawWeights(t, 2)
		a := assign(weights, constraints{}, drawAssignment(t, len(weights)))

		gone := rapid.IntRange(0, len(weights)-1).Draw(t, "gone")
		weights = slices.Delete(weights, gone, gone+1)
		low, high := bounds(len(a.owners), weights)

		// A worker whose share was rounded up keeps that, so another can be short.
		for w, n := range countOwned(len(weights), without(a, gone).owners) {
			if n > high[w] || n < low[w]-len(weights) {
				t.Fatalf("worker %d has %d shards, want %d to %d", w, n, low[w], high[w])
			}
		}
	})
}

func BenchmarkAssign(b *testing.B) {
	weights := slices.Repeat([]int{1}, 100)
	current := assign(weights[1:], constraints{}, unassigned(record.MaxCount))

	for b.Loop() {
		assign(weights, constraints{}, current)
	}
}

// The product of a limit and all weights needs more than 32 bits.
func TestHeavyWorkersShareEvenly(t *testing.T) {
	const workers = 200
	c := constraints{limits: slices.Repeat([]int{record.MaxCount}, workers)}
	a := assign(slices.Repeat([]int{record.MaxWeight}, workers), c, assignment{
		owners:     make([]int, workers),
		successors: make([]int, workers),
	})
	if most := slices.Max(countOwned(workers, a.owners)); most != 1 {
		t.Errorf("a worker has %d shards, want 1", most)
	}
}
