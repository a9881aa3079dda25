package plan

import (
	"math"
	"slices"
)

// succession is the state of assignSuccessors.
type succession struct {
	constraints

	// These fields have one element for each worker.
	weights []int
	owned   [][]int
	counts  []int // the number of shards in owned
	awaited []int // the number of shards that have the worker as their successor

	// These fields have one element for each shard.
	current, successors []int
}

// takeover has the shards that pass to their successors when one worker or zone is gone.
type takeover struct {
	shards []int
	ties   []tie
}

// tie is a worker whose share after a takeover can be rounded either up or down.
type tie struct {
	worker int
	room   int // how many more shards of the takeover it can get; 0 if its share is rounded up
}

// assignSuccessors returns the successor of each shard; see assign.
func assignSuccessors(weights []int, c constraints, owners, current []int) []int {
	s := &succession{
		constraints: c,
		weights:     weights,
		owned:       make([][]int, len(weights)),
		counts:      countOwned(len(weights), owners),
		awaited:     countOwned(len(weights), current),
		current:     current,
		successors:  slices.Repeat([]int{none}, len(owners)),
	}
	for i, owner := range owners {
		if owner != none {
			s.owned[owner] = append(s.owned[owner], i)
		}
	}

	// Plan for the loss of zones first, so that a successor is in its owner's zone only if the
	// other zones have no room.
	var takeovers []takeover
	for _, workers := range workersByZone(c.zones) {
		takeovers = append(takeovers, s.planTakeover(workers...))
	}
	for w := range weights {
		takeovers = append(takeovers, s.planTakeover(w))
	}

	// Even out the successors. The current successors may be only a few workers, as after a
	// roll-out with one spare worker. The loop ends, because each change lowers the sum of
	// awaited*(awaited+1)/weight.
	s.awaited = countOwned(len(weights), s.successors)
	for changed := true; changed; {
		changed = false
		for _, t := range takeovers {
			for s.relieve(t) {
				changed = true
			}
		}
	}
	return s.successors
}

// planTakeover prepares for the loss of all the given workers. It chooses the missing successors
// for their shards, so that the shards are balanced again after that loss.
func (s *succession) planTakeover(gone ...int) (t takeover) {
	// The shards of one owner are adjacent in t.shards, so shareOut gives them different successors
	// in turn. That spreads the shards even if only that owner is lost, and not its whole zone.
	var chosen []int
	for _, w := range gone {
		for _, i := range s.owned[w] {
			if s.successors[i] == none {
				t.shards = append(t.shards, i)
			} else {
				chosen = append(chosen, s.successors[i])
			}
		}
	}
	if t.shards == nil {
		return t
	}

	room, tied, left := s.gainsWithout(gone)
	for _, w := range chosen {
		room[w]--
	}
	tied = slices.DeleteFunc(tied, func(w int) bool { return room[w] < 0 })

	present := make([]int, len(room))
	for _, i := range t.shards {
		if w := s.current[i]; w != none {
			present[w]++
			s.awaited[w]--
		}
	}

	// Choose the tied workers that get one more shard. Prefer a worker if the extra room lets it
	// remain the successor of a shard. Then prefer the workers that are the successor of the fewest
	// shards, relative to their weight.
	left = min(left, len(tied))
	sortFirst(tied, left, func(a, b int) int {
		if keeps := oneIf(present[b] > room[b]) - oneIf(present[a] > room[a]); keeps != 0 {
			return keeps
		}
		return s.compareUse(a, room[a]+1, b, room[b]+1)
	})
	for _, w := range tied[:left] {
		room[w]++
	}

	shareOut(t.shards, room, s.current, s.successors)
	for _, i := range t.shards {
		if w := s.successors[i]; w != none {
			s.awaited[w]++
		}
	}

	t.ties = make([]tie, len(tied))
	for n, w := range tied {
		t.ties[n] = tie{worker: w, room: room[w] + oneIf(n >= left)}
	}
	return t
}

// gainsWithout returns how many shards each worker gains when the given workers are lost. Some
// shards may remain after these gains, and the third result is their number. The second result
// lists the tied workers, each of which may get at most one of the remaining shards.
func (s *succession) gainsWithout(gone []int) (gains, tied []int, left int) {
	others, lost := slices.Clone(s.weights), 0
	for _, w := range gone {
		others[w], lost = 0, lost+s.counts[w]
	}
	// If s.spread is set, each plan gives the larger shares to the first workers. Do the same here,
	// or the next plan would move shards again.
	if s.spread {
		return s.gains(len(s.successors), others, s.counts), nil, 0
	}

	gains, fractions, left := s.divide(len(s.successors), others)
	for w := range gains {
		gains[w] -= s.counts[w]
	}

	// Choose the workers whose shares are rounded up. Prefer a worker if rounding up saves a move.
	// Then prefer the workers whose gain is furthest below their proportional part of the lost
	// shards. Do not decide by the remainders of the division, which would favor the same workers
	// after every loss.
	claims, sum := make([]int, len(fractions)), sumOf(others)
	for n, f := range fractions {
		claims[n] = math.MaxInt
		if gain := gains[f.worker]; gain >= 0 {
			claims[n] = (lost*others[f.worker]+sum-1)/sum - gain
		}
	}

	for tied = make([]int, 0, len(fractions)); len(tied) < left; {
		for _, w := range tied {
			gains[w]++
		}
		tied, left = tied[:0], left-len(tied)

		highest := slices.Max(claims)
		for n, claim := range claims {
			if claim == highest {
				tied, claims[n] = append(tied, fractions[n].worker), math.MinInt
			}
		}
	}
	return gains, tied, left
}

// relieve spreads the successors more evenly among the workers in t.ties, and reports whether it
// changed a successor. It picks one shard whose successor is the most used worker, and makes the
// least used worker the successor instead. It does so only if the result is more even. See
// compareUse for the meaning of "used".
func (s *succession) relieve(t takeover) bool {
	var from, to *tie
	for n, c := range t.ties {
		switch {
		case c.room == 0 && (from == nil || s.compareUse(c.worker, 0, from.worker, 0) > 0):
			from = &t.ties[n]
		case c.room > 0 && (to == nil || s.compareUse(c.worker, 1, to.worker, 1) < 0):
			to = &t.ties[n]
		}
	}
	if from == nil || to == nil || s.compareUse(to.worker, 1, from.worker, 0) >= 0 {
		return false
	}

	n := slices.IndexFunc(t.shards, func(i int) bool { return s.successors[i] == from.worker })
	s.successors[t.shards[n]] = to.worker
	from.room++
	to.room--
	s.awaited[from.worker]--
	s.awaited[to.worker]++
	return true
}

// compareUse compares the use of the workers a and b: the number of shards that have the worker as
// their successor, divided by its weight. It first adds moreA and moreB to these numbers.
func (s *succession) compareUse(a, moreA, b, moreB int) int {
	return (s.awaited[a]+moreA)*s.weights[b] - (s.awaited[b]+moreB)*s.weights[a]
}

// sortFirst moves the n workers that compare lowest to the front, in stable order. For a small n,
// that is much faster than sorting the whole slice.
func sortFirst(workers []int, n int, compare func(a, b int) int) {
	for i, w := range workers {
		at := min(i, n)
		workers[i] = workers[at]
		for ; at > 0 && compare(w, workers[at-1]) < 0; at-- {
			workers[at] = workers[at-1]
		}
		workers[at] = w
	}
}

// shareOut gives each of the shards a successor that has room. A shard keeps its current successor
// if possible, and the other shards go to the workers in turn. shareOut reduces room accordingly.
func shareOut(shards, room, current, successors []int) {
	for _, i := range shards {
		if w := current[i]; w != none && room[w] > 0 {
			successors[i] = w
			room[w]--
		}
	}

	next := roundRobin(room)
	for _, i := range shards {
		if successors[i] == none {
			if successors[i] = next(); successors[i] != none {
				room[successors[i]]--
			}
		}
	}
}
