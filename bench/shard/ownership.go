package main

import (
	"math/bits"
	"slices"
	"time"
)

// Kinds of records that the benchmark adds to those of the workers. They concern all shards.
const (
	killed kind = iota + callFailed + 1
	paused
	continued
)

// workerSet has a bit for each worker.
type workerSet uint8

func (s workerSet) len() int { return bits.OnesCount8(uint8(s)) }

// ownership says which workers serve each shard.
type ownership struct {
	claims []workerSet // by shard, including those of paused workers
	paused workerSet
}

func (o *ownership) clone() *ownership { return &ownership{slices.Clone(o.claims), o.paused} }

// serving returns the workers that serve a shard.
func (o *ownership) serving(shard int) workerSet { return o.claims[shard] &^ o.paused }

func (o *ownership) apply(r record) {
	worker := workerSet(1) << r.worker
	switch r.kind {
	case gained:
		o.claims[r.shard] |= worker
	case lost:
		o.claims[r.shard] &^= worker
	case paused:
		o.paused |= worker
	case continued:
		o.paused &^= worker
	case killed:
		for shard := range o.claims {
			o.claims[shard] &^= worker
		}
	}
}

// unique reports whether each shard has exactly one owner.
func (o *ownership) unique() bool {
	for shard := range o.claims {
		if o.serving(shard).len() != 1 {
			return false
		}
	}
	return true
}

// extremes returns the fewest and the most shards that one of these workers serves.
func (o *ownership) extremes(among workerSet) (fewest, most int) {
	var counts []int
	for w := range workers {
		worker := workerSet(1) << w
		if among&worker == 0 {
			continue
		}

		n := 0
		for shard := range o.claims {
			n += (o.serving(shard) & worker).len()
		}
		counts = append(counts, n)
	}
	return slices.Min(counts), slices.Max(counts)
}

// summary is what has happened during an event.
type summary struct {
	// twoOwners and noOwner are the longest total times of one shard.
	twoOwners, noOwner time.Duration
	// served is the last time at which a shard without an owner got one, and changed that at which
	// any shard's owners changed.
	served, changed time.Time
	moves           int
	failed          [workers]int // calls, by caller
}

// summarize replays records, starting from a state in which each shard has one owner.
func summarize(start *ownership, records []record) summary {
	type history struct {
		serving            workerSet
		since              time.Time
		twoOwners, noOwner time.Duration
	}

	o, all := start.clone(), make([]history, len(start.claims))
	for shard := range all {
		all[shard].serving = o.serving(shard)
	}

	var s summary
	update := func(shard int, now time.Time) {
		h := &all[shard]
		if h.serving == o.serving(shard) {
			return
		}

		switch n := h.serving.len(); {
		case n == 0:
			h.noOwner += now.Sub(h.since)
			s.served = now
		case n > 1:
			h.twoOwners += now.Sub(h.since)
		}

		h.serving, h.since, s.changed = o.serving(shard), now, now
		s.twoOwners, s.noOwner = max(s.twoOwners, h.twoOwners), max(s.noOwner, h.noOwner)
	}

	byTime := func(a, b record) int { return a.at.Compare(b.at) }
	for _, r := range slices.SortedStableFunc(slices.Values(records), byTime) {
		o.apply(r)
		switch r.kind {
		case callFailed:
			s.failed[r.worker]++
		case gained:
			s.moves++
			update(r.shard, r.at)
		case lost:
			update(r.shard, r.at)
		default:
			for shard := range all {
				update(shard, r.at)
			}
		}
	}
	return s
}
