package plan

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/kith-go/kith/shard/internal/record"
)

// previousAssign is assign as in release 0.9.0, which rounds the shares of successors like those of owners.
func previousAssign(weights []int, c constraints, current assignment) assignment {
	a := unassigned(len(current.owners))
	a.owners = assignOwners(weights, c, current)

	lose := func(isGone func(w int) bool) {
		var shards []int
		others := slices.Clone(weights)
		for w := range weights {
			if !isGone(w) {
				continue
			}
			others[w] = 0
			for i, owner := range a.owners {
				if owner == w {
					shards = append(shards, i)
				}
			}
		}

		room := c.gains(len(a.owners), others, countOwned(len(weights), a.owners))
		for _, i := range shards {
			if w := a.successors[i]; w != none {
				room[w]--
			}
		}
		shards = slices.DeleteFunc(shards, func(i int) bool { return a.successors[i] != none })
		shareOut(shards, room, current.successors, a.successors)
	}

	for _, zone := range slices.Compact(slices.Sorted(slices.Values(c.zones))) {
		lose(func(w int) bool { return zone != "" && c.zones[w] == zone })
	}
	for owner := range weights {
		lose(func(w int) bool { return w == owner })
	}
	return a
}

const randomInputs = 300

// randomInput returns any arguments for assign.
func randomInput(seed uint64) (weights []int, c constraints, current assignment) {
	chance := rand.New(rand.NewPCG(seed, 0))
	s := randomShape(chance, 1+chance.IntN(30))
	weights, c = s.build(chance)
	c.spread = chance.IntN(5) == 0

	limited, zoneless, fixed := chance.IntN(4), chance.IntN(2), chance.IntN(3) // in thirds
	for w := range weights {
		c.limits = append(c.limits, record.MaxCount)
		if chance.IntN(3) < limited {
			c.limits[w] = chance.IntN(10)
		}
		if chance.IntN(3) < zoneless {
			c.zones[w] = ""
		}
	}

	for range s.count {
		c.fixed = append(c.fixed, chance.IntN(3) < fixed)
		current.owners = append(current.owners, chance.IntN(s.workers+1)-1)
		current.successors = append(current.successors, chance.IntN(s.workers+1)-1)
	}
	return weights, c, current
}

func TestOwnersAreAsInThePreviousRelease(t *testing.T) {
	const recorded uint64 = 0x449ba04874501e3f // with the assign of release 0.9.0

	digest := fnv.New64a()
	for seed := range uint64(randomInputs) {
		previous, a := previousAssign(randomInput(seed)), assign(randomInput(seed))
		fmt.Fprint(digest, previous.owners, previous.successors)

		if !slices.Equal(a.owners, previous.owners) {
			t.Fatalf("seed %d: the owners are %v, want %v", seed, a.owners, previous.owners)
		}
		if !slices.EqualFunc(a.successors, previous.successors, func(a, b int) bool { return a != none || b == none }) {
			t.Fatalf("seed %d: a shard lacks a successor: %v, previously %v", seed, a.successors, previous.successors)
		}
	}
	if digest.Sum64() != recorded {
		t.Errorf("previousAssign differs from release 0.9.0: the digest is %#x", digest.Sum64())
	}
}

// A planner that takes over from the other release may replace successors once. It moves no shard.
func TestReleasesTakeTurnsAtPlanning(t *testing.T) {
	planners := []func([]int, constraints, assignment) assignment{assign, previousAssign}
	for seed := range uint64(randomInputs) {
		weights, c, a := randomInput(seed)
		for settled := false; !settled; { // with fixed shards, owners can take several plans
			next := previousAssign(weights, c, a)
			a, settled = next, moves(a, next) == 0
		}

		for turn := range 4 {
			next := planners[turn%2](weights, c, a)
			if n := moves(a, next); n > 0 {
				t.Fatalf("seed %d, turn %d: %d moves", seed, turn, n)
			}
			if a = planners[turn%2](weights, c, next); moves(a, next) > 0 || !slices.Equal(a.successors, next.successors) {
				t.Fatalf("seed %d, turn %d: %v became %v", seed, turn, next, a)
			}
		}
	}
}
