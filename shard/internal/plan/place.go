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
	limit    int // of its shards; 0 for none
	standing record.Standing
	trial    int                   // the number of the trial that it asks for; 0 for none
	blamed   record.Bitmap         // shards whose failures make it ask for that
	failed   record.Bitmap         // shards that have failed there
	slow     record.Bitmap         // shards that it loads slowly
	took     map[int]time.Duration // see record.FailureReport
	lends    bool                  // it is drained, and good only while it has a shard
}

// equal reports whether nothing has changed that calls for a new plan.
func (c candidate) equal(other candidate) bool {
	return c.id == other.id && c.zone == other.zone && c.standing == other.standing && c.trial == other.trial &&
		slices.Equal(c.blamed, other.blamed) && slices.Equal(c.failed, other.failed) &&
		slices.Equal(c.slow, other.slow) && maps.Equal(c.took, other.took)
}

func (c candidate) hasRoom(count int) bool { return c.limit == 0 || count < c.limit }

// takers returns the indexes of the workers that share the shards: the good ones or, without any,
// all that are not drained. Their order, which breaks ties, differs from set to set.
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

// placement is the input of place. Workers are indexes into workers, or none.
type placement struct {
	workers []candidate
	takers  []int
	verdict rules.ShardVerdict

	// For each shard: the worker that has it and has not failed with it, and the takers that are
	// closest to having it.
	holders []int
	current assignment

	tries  []int // for each worker, the shard of its trial, or none; place fills in new trials
	spread bool  // see constraints
}

// place returns the owner and the successor of each shard. It has no effects other than on p.tries
// and p.current.
//
// The takers get balanced shares of all shards but those that run on failing workers, those of
// trials, and those that have failed on a taker. These last ones go from taker to taker until they
// run, and must not displace others each time. What the takers have no room for stays where it is,
// or goes to any worker that is not drained, or gets no owner.
func (p placement) place() assignment {
	next := unassigned(len(p.holders))
	healthy := len(p.takers) > 0 && p.workers[p.takers[0]].standing == record.Good

	for i := range p.verdict.Withheld.All() {
		next.owners[i] = withheld
	}

	var failed record.Bitmap
	p.keepOnOthers(next.owners, healthy)
	if healthy {
		failed = p.failedOnTakers()
		p.beginTrials(next.owners, failed)
		p.keepFailed(next.owners, failed)
	}

	fixed := p.fixed(healthy)
	p.placeSuspects(next.owners, fixed)
	p.balance(next, failed, fixed)
	p.placeFailed(next.owners, failed)
	p.placeRest(next.owners)

	for i, owner := range next.owners {
		next.owners[i] = max(owner, none)
	}
	p.completeSuccessors(next, failed)
	p.preferFaster(next)
	for i := range p.verdict.Apart().All() {
		next.successors[i] = none
	}
	return next
}

// fixed returns the shards that the balance must leave on their takers: all while a move is unsafe,
// and otherwise those that load slowly, or have failed and not yet run well.
func (p placement) fixed(healthy bool) []bool {
	fixed := make([]bool, len(p.holders))
	for i, holder := range p.holders {
		if holder != none && holder == p.current.owners[i] {
			fixed[i] = !healthy || p.verdict.Hold || p.workers[holder].slow.Has(i) || p.verdict.Ledger.Find(i) != nil
		}
	}
	return fixed
}

// preferFaster makes the taker that has loaded a slow shard fastest its successor.
func (p placement) preferFaster(next assignment) {
	counts, best := countOwned(len(p.workers), next.owners), make(map[int]time.Duration)
	for _, w := range p.takers {
		for i, took := range p.workers[w].took {
			if fastest, ok := best[i]; (!ok || took < fastest) && next.owners[i] != none && next.owners[i] != w && p.workers[w].hasRoom(counts[w]) {
				best[i], next.successors[i] = took, w
			}
		}
	}
}

func unassigned(count int) assignment {
	return assignment{slices.Repeat([]int{none}, count), slices.Repeat([]int{none}, count)}
}

// keepOnOthers leaves workers that are not takers what they keep: the failing and the untried ones
// the shards that they run or try, and the drained ones theirs while a move is unsafe.
func (p placement) keepOnOthers(owners []int, healthy bool) {
	keeps := map[record.Standing]bool{record.Failing: healthy, record.Untried: healthy, record.Drained: !healthy || p.verdict.Hold}
	for i, holder := range p.holders {
		if owners[i] == none && holder != none && keeps[p.workers[holder].standing] {
			owners[i] = holder
		}
	}

	for w, i := range p.tries {
		if i != none && owners[i] == withheld {
			p.tries[w] = none
		} else if i != none && healthy {
			owners[i] = w
		}
	}
}

// beginTrials gives a shard to each worker that asks for a trial and has none yet. It prefers one
// that has no owner anyway, then one that has not failed there. Each trial takes another.
func (p placement) beginTrials(owners []int, failed record.Bitmap) {
	counts, spared := countOwned(len(p.workers), owners), p.verdict.Apart()
	keepsOne := make(map[int]bool)
	for i, w := range p.holders {
		if w != none && (p.verdict.Hold || p.workers[w].slow.Has(i) || p.workers[w].lends && !keepsOne[w]) {
			spared, keepsOne[w] = spared.With(i), true
		}
	}

	for w, c := range p.workers {
		// A worker may need no trial once it learns that its shard is in quarantine.
		excused := slices.ContainsFunc(slices.Collect(c.blamed.All()), p.verdict.Ledger.IsQuarantined)
		if c.trial == 0 || p.tries[w] != none || !c.hasRoom(counts[w]) || excused {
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
			case p.current.owners[i] != none:
				cost = 2
			}

			if p.tries[w] == none || cost < bestCost {
				p.tries[w], bestCost = i, cost
			}
		}

		if i := p.tries[w]; i != none {
			owners[i] = w
		}
	}
}

// failedOnTakers returns the shards that have failed on any taker.
func (p placement) failedOnTakers() (failed record.Bitmap) {
	for _, w := range p.takers {
		failed = failed.Union(p.workers[w].failed)
	}
	return failed
}

// keepFailed leaves the takers the shards that have failed on another one.
func (p placement) keepFailed(owners []int, failed record.Bitmap) {
	for i, holder := range p.holders {
		if owners[i] == none && failed.Has(i) && holder != none && p.workers[holder].standing == record.Good {
			owners[i] = holder
		}
	}
}

// balance divides the shards that have no owner in next among the takers, except for those in
// failed.
func (p placement) balance(next assignment, failed record.Bitmap, fixed []bool) {
	if len(p.takers) == 0 {
		return
	}

	c, counts := constraints{spread: p.spread}, countOwned(len(p.workers), next.owners)
	var weights []int
	takerOf := map[int]int{none: none}
	for t, w := range p.takers {
		room := max(cmp.Or(p.workers[w].limit, record.MaxCount)-counts[w], 0)
		weights, c.limits = append(weights, p.workers[w].weight), append(c.limits, room)
		c.zones = append(c.zones, p.workers[w].zone)
		takerOf[w] = t
	}

	var shards []int
	var current assignment
	away := 0
	for i, owner := range p.current.owners {
		if w := next.owners[i]; w != none || failed.Has(i) {
			away += oneIf(w < 0 || p.workers[w].standing == record.Good || p.tries[w] == i)
			continue
		}

		shards, c.fixed = append(shards, i), append(c.fixed, fixed[i])
		current.owners = append(current.owners, takerOf[owner])
		current.successors = append(current.successors, takerOf[p.current.successors[i]])
	}

	// Shards that fail or are on trial leave a gap, so that no other moves to fill it.
	gaps := unassigned(away)
	current = assignment{append(current.owners, gaps.owners...), append(current.successors, gaps.successors...)}

	result := assign(weights, c, current)
	for n, i := range shards {
		if t := result.owners[n]; t != none {
			next.owners[i] = p.takers[t]
		}
		if t := result.successors[n]; t != none {
			next.successors[i] = p.takers[t]
		}
	}
}

// placeFailed gives each shard that has failed to a taker on which it has not, if there is one.
// Otherwise it stays with its taker, whose pauses keep growing.
func (p placement) placeFailed(owners []int, failed record.Bitmap) {
	counts := countOwned(len(p.workers), owners)
	for i := range owners {
		if owners[i] != none || !failed.Has(i) {
			continue
		}

		cost := func(w int) int {
			cost := counts[w] + 1
			if w == p.current.owners[i] {
				cost = 0
			}
			if p.workers[w].failed.Has(i) {
				cost += 2 * record.MaxCount
			}
			return cost
		}
		for _, w := range p.takers {
			if p.workers[w].hasRoom(counts[w]) && (owners[i] == none || cost(w) < cost(owners[i])) {
				owners[i] = w
			}
		}

		if owners[i] != none {
			counts[owners[i]]++
		}
	}
}

// placeRest finds owners for the shards for which the takers have no room.
func (p placement) placeRest(owners []int) {
	counts := countOwned(len(p.workers), owners)
	for i, holder := range p.holders {
		if owners[i] == none && holder != none && p.workers[holder].hasRoom(counts[holder]) {
			owners[i] = holder
			counts[holder]++
		}
	}

	for i := range owners {
		if owners[i] != none {
			continue
		}

		for n := range p.workers {
			if w := (i + n) % len(p.workers); p.workers[w].standing != record.Drained && p.workers[w].hasRoom(counts[w]) {
				owners[i] = w
				counts[w]++
				break
			}
		}
	}
}

// completeSuccessors chooses the successors of the shards that balance has not placed: takers on
// which they have not failed, in another zone if possible. The former owner of a shard that is on
// trial takes it back.
func (p placement) completeSuccessors(next assignment, failed record.Bitmap) {
	counts := countOwned(len(p.workers), next.owners)
	for i, owner := range next.owners {
		if owner == none || next.successors[i] != none || !failed.Has(i) && slices.Contains(p.takers, owner) {
			continue
		}

		fits := func(w int) bool {
			return w != none && w != owner && !p.workers[w].failed.Has(i) && p.workers[w].hasRoom(counts[w])
		}
		at := i % max(len(p.takers), 1)
		choices := slices.Concat([]int{p.current.owners[i], p.current.successors[i]}, p.takers[at:], p.takers[:at])
		n := slices.IndexFunc(choices, func(w int) bool { return fits(w) && !sameZone(p.workers[w], p.workers[owner]) })
		if takesBack := p.tries[owner] == i && fits(choices[0]); n < 0 || takesBack {
			n = slices.IndexFunc(choices, fits)
		}
		if n >= 0 {
			next.successors[i] = choices[n]
		}
	}
}
