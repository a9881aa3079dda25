package plan

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// candidate is what the planner knows about a worker.
type candidate struct {
	id, run  uint64
	node     string
	zone     string // "" for none
	weight   int
	limit    int // the most shards that the worker may have; 0 for no limit
	standing record.Standing
	trial    int                   // the number of the trial that the worker asks for, or 0
	blamed   record.Bitmap         // shards whose failures make the worker ask for the trial
	failed   record.Bitmap         // shards that have failed on the worker
	slow     record.Bitmap         // shards that the worker loads slowly
	took     map[int]time.Duration // see record.FailureReport
	lends    bool                  // its node is drained, so trials must leave it one shard; see View.Standing
}

// equal reports whether nothing has changed that calls for a new plan.
func (c candidate) equal(other candidate) bool {
	return c.id == other.id && c.zone == other.zone && c.standing == other.standing && c.trial == other.trial &&
		slices.Equal(c.blamed, other.blamed) && slices.Equal(c.failed, other.failed) &&
		slices.Equal(c.slow, other.slow) && maps.Equal(c.took, other.took)
}

func (c candidate) hasRoom(count int) bool { return c.limit == 0 || count < c.limit }

// takers returns the indexes of the workers that share the shards. These are the workers in good
// standing or, if there are none, all workers that are not drained. Their order breaks ties, and
// differs from set to set.
func takers(set string, workers []candidate) []int {
	anyGood := slices.ContainsFunc(workers, func(c candidate) bool { return c.standing == record.Good })

	var indexes []int
	ranks := make([]uint64, len(workers))
	for i, c := range workers {
		if c.standing == record.Good || !anyGood && c.standing != record.Drained {
			sum := sha256.Sum256([]byte(set + "\n" + c.node))
			indexes, ranks[i] = append(indexes, i), binary.BigEndian.Uint64(sum[:])
		}
	}

	slices.SortStableFunc(indexes, func(a, b int) int { return cmp.Compare(ranks[a], ranks[b]) })
	return indexes
}

// assigner holds the input from which assigner.run makes an assignment. In its fields, a worker is
// an index into assigner.workers. The constant none means no worker.
type assigner struct {
	workers []candidate
	takers  []int
	verdict rules.ShardVerdict

	// holders[i] is the worker that holds the lock of shard i, unless the shard has failed on that
	// worker. For each shard, assigner.current has the first two takers in the lock's queue; see
	// locate().
	holders []int
	current assignment
	moving  record.Bitmap // the shards whose planned owner is their current successor

	tries  []int // the shard that each worker has for a trial, or none; a.run adds new trials
	spread bool  // see constraints
}

// run returns the owner and the successor of each shard. It has no effects other than on a.tries
// and a.current.
//
// The takers get balanced shares of the shards. Three kinds of shards are left out of the balance:
// shards that run on failing workers, shards that are used for trials, and shards that have failed
// on a taker. A failed shard goes from taker to taker until it runs, and must not displace other
// shards each time. If the takers have no room for a shard, it stays where it is if possible.
// Otherwise it goes to any worker that has room and is not drained. If there is no such worker, it
// gets no owner.
func (a assigner) run() assignment {
	next := unassigned(len(a.holders))
	healthy := len(a.takers) > 0 && a.workers[a.takers[0]].standing == record.Good

	for i := range a.verdict.Withheld.All() {
		next.owners[i] = withheld
	}

	var failed record.Bitmap
	a.keepOnOthers(next.owners, healthy)
	if healthy {
		failed = a.failedOnTakers()
		a.beginTrials(next.owners, failed)
		a.keepFailed(next.owners, failed)
	}

	fixed := a.fixed(healthy)
	a.assignSuspects(next.owners, fixed)
	a.balance(next, failed, fixed)
	a.assignFailed(next.owners, failed)
	a.assignRest(next.owners)

	for i, owner := range next.owners {
		next.owners[i] = max(owner, none)
	}
	a.completeSuccessors(next, failed)
	a.preferFaster(next)
	for i := range a.verdict.Apart().All() {
		next.successors[i] = none
	}
	return next
}

// fixed returns the shards that a.balance must leave on their takers. Normally, these are the shards
// that load slowly, and the shards that have failed and not yet run well. While moves are unsafe, all
// shards must stay. Moves are unsafe if no worker is in good standing, or if a.verdict.Hold is set.
func (a assigner) fixed(healthy bool) []bool {
	fixed := make([]bool, len(a.holders))
	for i, holder := range a.holders {
		if holder != none && holder == a.current.owners[i] {
			fixed[i] = !healthy || a.verdict.Hold || a.workers[holder].slow.Has(i) || a.verdict.Ledger.Find(i) != nil
		}
	}
	return fixed
}

// preferFaster changes the successors of shards that load slowly. The new successor is the taker
// that has loaded the shard fastest.
func (a assigner) preferFaster(next assignment) {
	counts, best := countOwned(len(a.workers), next.owners), make(map[int]time.Duration)
	for _, w := range a.takers {
		for i, took := range a.workers[w].took {
			if fastest, ok := best[i]; (!ok || took < fastest) && next.owners[i] != none && next.owners[i] != w && a.workers[w].hasRoom(counts[w]) {
				best[i], next.successors[i] = took, w
			}
		}
	}
}

func unassigned(count int) assignment {
	return assignment{slices.Repeat([]int{none}, count), slices.Repeat([]int{none}, count)}
}

// keepOnOthers assigns the shards that stay on workers other than takers. If some worker is in good
// standing, failing and untried workers keep the shards that they run. They also keep their trial
// shards in that case. Drained workers keep their shards while moves are unsafe; see a.fixed.
func (a assigner) keepOnOthers(owners []int, healthy bool) {
	keeps := map[record.Standing]bool{record.Failing: healthy, record.Untried: healthy, record.Drained: !healthy || a.verdict.Hold}
	for i, holder := range a.holders {
		if owners[i] == none && holder != none && keeps[a.workers[holder].standing] {
			owners[i] = holder
		}
	}

	for w, i := range a.tries {
		if i != none && owners[i] == withheld {
			a.tries[w] = none
		} else if i != none && healthy {
			owners[i] = w
		}
	}
}

// beginTrials gives a shard to each worker that asks for a trial and has no shard for it yet. A
// trial tests whether a failing worker can run shards again.
//
// The first choice is a shard that has no owner anyway. The second is a shard that has not failed
// on that worker. The search starts at a different shard for each trial.
func (a assigner) beginTrials(owners []int, failed record.Bitmap) {
	counts, spared := countOwned(len(a.workers), owners), a.verdict.Apart()
	keepsOne := make(map[int]bool)
	for i, w := range a.holders {
		if w != none && (a.verdict.Hold || a.workers[w].slow.Has(i) || a.workers[w].lends && !keepsOne[w]) {
			spared, keepsOne[w] = spared.With(i), true
		}
	}

	for w, c := range a.workers {
		// A worker may need no trial once it learns that its shard is in quarantine.
		excused := slices.ContainsFunc(slices.Collect(c.blamed.All()), a.verdict.Ledger.IsQuarantined)
		if c.trial == 0 || a.tries[w] != none || !c.hasRoom(counts[w]) || excused {
			continue
		}

		bestCost := 0
		for n := range owners {
			i := (n + c.trial + w) % len(owners)
			cost := 1
			switch {
			case owners[i] != none || spared.Has(i):
				continue
			case failed.Has(i):
				cost = 4
			case c.failed.Has(i):
				cost = 3
			case a.current.owners[i] != none:
				cost = 2
			}

			if a.tries[w] == none || cost < bestCost {
				a.tries[w], bestCost = i, cost
			}
		}

		if i := a.tries[w]; i != none {
			owners[i] = w
		}
	}
}

// failedOnTakers returns the shards that have failed on any taker.
func (a assigner) failedOnTakers() (failed record.Bitmap) {
	for _, w := range a.takers {
		failed = failed.Union(a.workers[w].failed)
	}
	return failed
}

// keepFailed lets a taker keep each shard that it holds and that has failed on another taker.
func (a assigner) keepFailed(owners []int, failed record.Bitmap) {
	for i, holder := range a.holders {
		if owners[i] == none && failed.Has(i) && holder != none && a.workers[holder].standing == record.Good {
			owners[i] = holder
		}
	}
}

// balance divides shards among the takers. It skips shard i if next.owners[i] is already set, or if
// failed.Has(i).
func (a assigner) balance(next assignment, failed record.Bitmap, fixed []bool) {
	if len(a.takers) == 0 {
		return
	}

	c, counts := constraints{spread: a.spread}, countOwned(len(a.workers), next.owners)
	var weights []int
	takerOf := map[int]int{none: none}
	for t, w := range a.takers {
		room := max(cmp.Or(a.workers[w].limit, record.MaxCount)-counts[w], 0)
		weights, c.limits = append(weights, a.workers[w].weight), append(c.limits, room)
		c.zones = append(c.zones, a.workers[w].zone)
		takerOf[w] = t
	}

	var shards []int
	var current assignment
	away := 0
	for i, owner := range a.current.owners {
		if w := next.owners[i]; w != none || failed.Has(i) {
			away += oneIf(w < 0 || a.workers[w].standing == record.Good || a.tries[w] == i)
			continue
		}

		if a.moving.Has(i) {
			c.moving = c.moving.With(len(shards))
		}
		shards, c.fixed = append(shards, i), append(c.fixed, fixed[i])
		current.owners = append(current.owners, takerOf[owner])
		current.successors = append(current.successors, takerOf[a.current.successors[i]])
	}

	// Add a placeholder for each shard that fails or is on trial. The placeholder keeps that
	// shard's place in the shares, so that no other shard moves to fill the gap.
	gaps := unassigned(away)
	current = assignment{append(current.owners, gaps.owners...), append(current.successors, gaps.successors...)}

	result := assign(weights, c, current)
	for n, i := range shards {
		if t := result.owners[n]; t != none {
			next.owners[i] = a.takers[t]
		}
		if t := result.successors[n]; t != none {
			next.successors[i] = a.takers[t]
		}
	}
}

// assignFailed gives each failed shard to a taker on which it has not failed. If there is no such
// taker, the shard stays with its current taker, which pauses longer after each failure.
func (a assigner) assignFailed(owners []int, failed record.Bitmap) {
	counts := countOwned(len(a.workers), owners)
	for i := range owners {
		if owners[i] != none || !failed.Has(i) {
			continue
		}

		cost := func(w int) int {
			cost := counts[w] + 1
			if w == a.current.owners[i] {
				cost = 0
			}
			if a.workers[w].failed.Has(i) {
				cost += 2 * record.MaxCount
			}
			return cost
		}
		for _, w := range a.takers {
			if a.workers[w].hasRoom(counts[w]) && (owners[i] == none || cost(w) < cost(owners[i])) {
				owners[i] = w
			}
		}

		if owners[i] != none {
			counts[owners[i]]++
		}
	}
}

// assignRest finds owners for the shards for which the takers have no room.
func (a assigner) assignRest(owners []int) {
	counts := countOwned(len(a.workers), owners)
	for i, holder := range a.holders {
		if owners[i] == none && holder != none && a.workers[holder].hasRoom(counts[holder]) {
			owners[i] = holder
			counts[holder]++
		}
	}

	for i := range owners {
		if owners[i] != none {
			continue
		}

		for n := range a.workers {
			if w := (i + n) % len(a.workers); a.workers[w].standing != record.Drained && a.workers[w].hasRoom(counts[w]) {
				owners[i] = w
				counts[w]++
				break
			}
		}
	}
}

// completeSuccessors chooses the successors of the shards that a.balance has not assigned. It picks
// a taker on which the shard has not failed, in another zone than the owner if possible. If a shard
// is lent to a worker for a trial, its former owner becomes the successor, and so gets it back.
func (a assigner) completeSuccessors(next assignment, failed record.Bitmap) {
	counts := countOwned(len(a.workers), next.owners)
	for i, owner := range next.owners {
		if owner == none || next.successors[i] != none || !failed.Has(i) && slices.Contains(a.takers, owner) {
			continue
		}

		fits := func(w int) bool {
			return w != none && w != owner && !a.workers[w].failed.Has(i) && a.workers[w].hasRoom(counts[w])
		}
		at := i % max(len(a.takers), 1)
		choices := slices.Concat([]int{a.current.owners[i], a.current.successors[i]}, a.takers[at:], a.takers[:at])
		n := slices.IndexFunc(choices, func(w int) bool { return fits(w) && !sameZone(a.workers[w], a.workers[owner]) })
		if takesBack := a.tries[owner] == i && fits(choices[0]); n < 0 || takesBack {
			n = slices.IndexFunc(choices, fits)
		}
		if n >= 0 {
			next.successors[i] = choices[n]
		}
	}
}
