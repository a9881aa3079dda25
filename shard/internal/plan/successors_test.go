package plan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kith-go/kith/shard/internal/record"
)

// shape describes a set. Weights are random from 1 to heaviest. Workers take the zones in turn.
type shape struct{ workers, count, heaviest, zones int }

func (s shape) build(chance *rand.Rand) (weights []int, c constraints) {
	c.zones = make([]string, s.workers)
	for w := range s.workers {
		weights = append(weights, 1+chance.IntN(s.heaviest))
		if s.zones > 0 {
			c.zones[w] = fmt.Sprint("zone-", w%s.zones)
		}
	}
	return weights, c
}

func randomShape(chance *rand.Rand, workers int) shape {
	return shape{
		workers:  workers,
		count:    1 + chance.IntN(min(8*workers, record.MaxCount)),
		heaviest: []int{1, 4, record.MaxWeight}[chance.IntN(3)],
		zones:    []int{0, 1, 3, workers / 4}[chance.IntN(4)],
	}
}

// fairAwaited returns of how many shards each worker would be the successor if shards could be split.
// After each loss a worker gets its share rounded down, and those that may get one more divide the
// rest by weight. Their rate is fair for all, since a worker may make up for one loss in another.
func fairAwaited(weights []int, zones []string, owners []int) []float64 {
	domains := make(map[string][]int)
	for w, zone := range zones {
		if zone == "" || !slices.ContainsFunc(zones, func(z string) bool { return z != zone }) {
			zone = fmt.Sprint(w)
		}
		domains[zone] = append(domains[zone], w)
	}

	fair, counts := make([]float64, len(weights)), countOwned(len(weights), owners)
	for _, gone := range domains {
		others, rest := slices.Clone(weights), 0
		for _, w := range gone {
			others[w], rest = 0, rest+counts[w]
		}

		low, high := bounds(len(owners), others)
		for w := range others {
			gain := max(low[w]-counts[w], 0)
			fair[w], rest = fair[w]+float64(gain), rest-gain
			if counts[w]+gain >= high[w] {
				others[w] = 0
			}
		}

		// A worker gets at most one of the rest.
		sum := sumOf(others)
		for before := 0; sum != before; {
			before = sum
			for w, weight := range others {
				if weight > 0 && rest*weight >= sum {
					fair[w], others[w], rest, sum = fair[w]+1, 0, rest-1, sum-weight
				}
			}
		}
		for w, weight := range weights {
			fair[w] += min(float64(max(rest, 0)*weight)/float64(max(sum, 1)), 1)
		}
	}
	return fair
}

// No worker is the successor of more than twice its fair number of shards, rounded up, whatever the
// plan before was.
func TestSuccessorsAreSpread(t *testing.T) {
	sizes := append(slices.Repeat([]int{3, 8, 16, 17, 40, 100}, 20), 300, 300, 300, 1000, 1000)
	for seed, workers := range sizes {
		chance := rand.New(rand.NewPCG(uint64(seed), 0))
		s := randomShape(chance, workers)
		weights, c := s.build(chance)

		first := assign(weights, c, unassigned(s.count))
		crowded := assignment{first.owners, slices.Repeat([]int{chance.IntN(workers)}, s.count)}
		fair := fairAwaited(weights, c.zones, first.owners)

		for _, a := range []assignment{first, assign(weights, c, crowded)} {
			for w, n := range countOwned(workers, a.successors) {
				if n > 2*(int(fair[w])+1) {
					t.Errorf("seed %d, %+v: worker %d is the successor of %d shards; %.1f are fair", seed, s, w, n, fair[w])
					break
				}
			}
		}
	}
}

func TestLossOfAFifthIsSpread(t *testing.T) {
	for _, s := range []shape{
		{workers: 16, count: 16, heaviest: 1},
		{workers: 1000, count: 4096, heaviest: 1},
		{workers: 1000, count: 4096, heaviest: 1, zones: 250},
		{workers: 1000, count: 4096, heaviest: record.MaxWeight},
		{workers: 1000, count: 4096, heaviest: 4, zones: 3},
	} {
		chance := rand.New(rand.NewPCG(1, 0))
		weights, c := s.build(chance)
		a := assign(weights, c, unassigned(s.count))
		before := slices.Max(countOwned(s.workers, a.owners))

		order := chance.Perm(s.workers)
		for i, owner := range a.owners {
			if order[owner] < s.workers/5 {
				a.owners[i] = a.successors[i]
			}
		}

		after := slices.Max(countOwned(s.workers, a.owners))
		t.Logf("%+v: the most shards of a worker rise from %d to %d", s, before, after)
		if after > 3*before {
			t.Errorf("%+v: a worker has %d shards, want at most %d", s, after, 3*before)
		}
	}
}

// The spare worker of a roll-out is the successor of all shards, but only while it has none.
func TestRollOutLeavesSuccessorsSpread(t *testing.T) {
	const workers = 16
	weights := slices.Repeat([]int{1}, workers+1)
	a := assign(weights[1:], constraints{}, unassigned(workers))

	for step := range workers {
		a = assign(weights, constraints{}, a)
		a = assign(weights[1:], constraints{}, without(a, 0))
		if awaited := countOwned(workers, a.successors); slices.Max(awaited) > 2 {
			t.Fatalf("after step %d the workers are the successors of %v shards", step, awaited)
		}
	}
}

func TestJoinKeepsMostSuccessors(t *testing.T) {
	for _, s := range []shape{
		{workers: 200, count: 1024, heaviest: 1},
		{workers: 200, count: 1024, heaviest: 1, zones: 3},
		{workers: 200, count: 1024, heaviest: 1, zones: 50},
		{workers: 200, count: 1024, heaviest: record.MaxWeight},
	} {
		weights, c := s.build(rand.New(rand.NewPCG(1, 0)))
		before := assign(weights[:s.workers-1], constraints{zones: c.zones[:s.workers-1]}, unassigned(s.count))

		changed := 0
		for i, successor := range assign(weights, c, before).successors {
			changed += oneIf(successor != before.successors[i])
		}

		// With weights, a join can begin or end a worker's claim to one shard of every other worker.
		if most := s.count/10 + oneIf(s.heaviest > 1)*s.workers; changed > most {
			t.Errorf("%+v: a join replaces %d successors, want at most %d", s, changed, most)
		}
	}
}

func BenchmarkSuccessors(b *testing.B) {
	for _, s := range []shape{
		{workers: 10, heaviest: 1},
		{workers: 100, heaviest: 1},
		{workers: 1000, heaviest: 1},
		{workers: 1000, heaviest: 1, zones: 3},
		{workers: 1000, heaviest: 1, zones: 250},
		{workers: 1000, heaviest: record.MaxWeight},
	} {
		weights, c := s.build(rand.New(rand.NewPCG(1, 0)))
		start := unassigned(4096)
		join := assign(weights[:s.workers-1], constraints{zones: c.zones[:s.workers-1]}, start)

		b.Run(fmt.Sprintf("workers=%d/heaviest=%d/zones=%d", s.workers, s.heaviest, s.zones), func(b *testing.B) {
			for b.Loop() {
				assign(weights, c, start)
				assign(weights, c, join)
			}
		})
	}
}
