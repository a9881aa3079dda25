package plan

import (
	"cmp"
	"slices"

	"github.com/kith-go/kith/shard/internal/record"
)

// none is the worker index that means "no worker".
const none = record.None

// assignment has the owner and the successor of each shard. Each is the index of a worker, or the
// constant none.
type assignment struct {
	owners, successors []int
}

// constraints restrict an assignment. The zero value restricts nothing.
type constraints struct {
	limits []int  // the maximum number of shards for each worker
	fixed  []bool // for each shard, whether it must stay with its current owner, if any

	moving  record.Bitmap // the shards that are on their way to their current successors
	planned []int         // how many shards each worker has after those moves; assignOwners sets it

	zones []string // the zone of each worker; "" if it has no zone

	// If c.spread is true, the choice of the shares to round up ignores the current owners, even if
	// that causes a move. Among workers with equal shares, the first ones get the extra shards.
	spread bool
}

// assign distributes shards over workers with these weights. There must be at least one worker. It
// is a pure function.
//
// Each worker gets its exact share, rounded up or down, and as few shards as possible change their
// owner. A shard that moves goes to its current successor if that worker has room. Shards that are
// moving already are chosen before the others.
//
// The successors of each worker's shards are chosen so that the shards are balanced again when that
// worker is gone. If the worker has a zone, its successors are in other zones where possible, and
// the shards are balanced when that whole zone is gone. Within these rules, successors are spread
// over the workers by weight, and change as little as possible.
//
// If no worker has room, a shard gets no owner or no successor.
func assign(weights []int, c constraints, current assignment) assignment {
	owners := assignOwners(weights, c, current)
	return assignment{owners: owners, successors: assignSuccessors(weights, c, owners, current.successors)}
}

func assignOwners(weights []int, c constraints, current assignment) []int {
	owners := slices.Clone(current.owners)
	counts := countOwned(len(weights), owners)

	c.planned = slices.Clone(counts)
	for i := range c.moving.All() {
		c.planned[owners[i]]--
		c.planned[current.successors[i]]++
	}

	// room is negative for workers that have too many shards.
	room := c.gains(len(owners), weights, counts)

	mustMove := func(i int) bool {
		return owners[i] == none || room[owners[i]] < 0 && (c.fixed == nil || !c.fixed[i])
	}
	move := func(i, to int) {
		if from := owners[i]; from != none {
			room[from]++
		}
		if owners[i] = to; to != none {
			room[to]--
		}
	}

	// choose makes the necessary moves among the shards that match.
	choose := func(match func(i int) bool) {
		for i, successor := range current.successors {
			if successor != none && room[successor] > 0 && match(i) && mustMove(i) {
				move(i, successor)
			}
		}

		next := roundRobin(room)
		for i := range owners {
			if match(i) && mustMove(i) {
				move(i, next())
			}
		}
	}

	choose(c.moving.Has)
	choose(func(int) bool { return true })
	return owners
}

// gains returns how many shards each worker would gain if the workers had these weights.
func (c constraints) gains(total int, weights, counts []int) []int {
	room := c.shares(total, weights, counts)
	for w := range room {
		room[w] -= counts[w]
	}
	return room
}

func countOwned(workers int, owners []int) []int {
	counts := make([]int, workers)
	for _, w := range owners {
		if w >= 0 {
			counts[w]++
		}
	}
	return counts
}

// shares returns how many shards each worker gets, out of the given total. It prefers to round up
// the shares of workers that already have the extra shard, because that saves a move, and then
// of those that the last plan gave it.
func (c constraints) shares(total int, weights, counts []int) []int {
	if c.spread {
		counts, c.planned = make([]int, len(weights)), nil
	}

	shares, fractions, left := c.divide(total, weights)
	saved := func(f fraction) int { return oneIf(counts[f.worker] > shares[f.worker]) }
	planned := func(f fraction) int { return oneIf(c.planned != nil && c.planned[f.worker] > shares[f.worker]) }
	slices.SortFunc(fractions, func(a, b fraction) int {
		return cmp.Or(saved(b)-saved(a), planned(b)-planned(a), b.remainder-a.remainder, counts[b.worker]-counts[a.worker], a.worker-b.worker)
	})

	for _, f := range fractions[:left] {
		shares[f.worker]++
	}
	return shares
}

// fraction is the part of a worker's share that is less than a shard.
type fraction struct{ worker, remainder int }

// divide returns each worker's share of the total, rounded down. It also returns the fractions that
// were cut off, and the number of shards that are left over. A worker whose share exceeds its limit
// gets only the limit, and the other workers divide the rest.
func (c constraints) divide(total int, weights []int) (shares []int, fractions []fraction, left int) {
	weights = slices.Clone(weights)
	var full []int
	for before := -1; len(full) > before; {
		before = len(full)
		rest, sum := total, sumOf(weights)
		for w, limit := range c.limits {
			if int64(rest)*int64(weights[w]) > int64(limit)*int64(sum) {
				full, total, weights[w] = append(full, w), total-limit, 0
			}
		}
	}

	shares = make([]int, len(weights))
	for _, w := range full {
		shares[w] = c.limits[w]
	}
	sum := sumOf(weights)
	if sum == 0 {
		return shares, nil, 0
	}

	fractions, left = make([]fraction, 0, len(weights)), total
	for w, weight := range weights {
		share, remainder := total*weight/sum, total*weight%sum
		shares[w] += share
		left -= share
		if remainder > 0 {
			fractions = append(fractions, fraction{w, remainder})
		}
	}
	return shares, fractions, left
}

func sumOf(weights []int) (sum int) {
	for _, weight := range weights {
		sum += weight
	}
	return sum
}

// roundRobin returns a function that cycles through the workers that have room, one per call. That
// function returns the constant none when no worker has room left. The caller must reduce room[w]
// when it assigns a shard to worker w.
func roundRobin(room []int) (next func() int) {
	var turn []int
	for w, n := range room {
		if n > 0 {
			turn = append(turn, w)
		}
	}

	return func() int {
		for len(turn) > 0 && room[turn[0]] <= 0 {
			turn = turn[1:]
		}
		if len(turn) == 0 {
			return none
		}

		w := turn[0]
		turn = append(turn[1:], w)
		return w
	}
}
