package main

import (
	"cmp"
	"math"
	"sort"
)

// recordedSeeds is the size of the batch for which the limits are recorded.
const recordedSeeds = 200

// falseAlarm is how often an unchanged product may exceed one limit.
const falseAlarm = 0.001

// unseen stands for the misses that no measured seed of a suite has had.
const unseen = ""

// limits says how many of recordedSeeds may have each miss of tests/faults, by suite. A limit is set from
// a count, so that another batch exceeds it with the probability falseAlarm (beta-binomial distribution with
// Jeffreys' prior). A later count may lower it, and never raises it. docs/design/performance.md, "Counted
// harm", has the latest counts. A mutation that only a count would show needs a directed test.
var limits = map[string]map[string]int{
	"faults": {
		"extra election, ordinary":             15,
		"extra election, slow or tuned":        19,
		"three extra elections, ordinary":      8,
		"three extra elections, slow or tuned": 9,
		"late takeover, ordinary":              5,
		"late takeover, slow or tuned":         10,
		"lost session, slow or tuned":          10,
		unseen:                                 3,
	},
	"shards": {
		"extra election, ordinary":                23,
		"extra election, slow or tuned":           21,
		"three extra elections, ordinary":         19,
		"three extra elections, slow or tuned":    11,
		"late takeover, slow or tuned":            19,
		"lost session, slow or tuned":             11,
		"lost session of a client, ordinary":      21,
		"lost session of a client, slow or tuned": 21,
		"extra move of a shard, ordinary":         21,
		"extra move of a shard, slow or tuned":    19,
	},
}

// unseenLimit is the limit of unseen in the other suites. It follows from 200 seeds.
const unseenLimit = 7

// limitOf returns how many seeds of a batch may have a miss.
func limitOf(suite, miss string, seeds int) int {
	limit := cmp.Or(limits[suite][miss], limits[suite][unseen], unseenLimit)
	if seeds >= recordedSeeds {
		return (limit*seeds + recordedSeeds - 1) / recordedSeeds
	}

	// A small batch varies more. It must pass at the highest rate that the recorded limit lets pass.
	const steps = 10_000
	rate := float64(sort.Search(steps, func(i int) bool { return exceeds(limit, recordedSeeds, float64(i+1)/steps) > falseAlarm })) / steps
	return sort.Search(seeds, func(most int) bool { return exceeds(most, seeds, rate) <= falseAlarm })
}

// exceeds returns the probability that more than limit seeds have a miss with this rate.
func exceeds(limit, seeds int, rate float64) float64 {
	more, choices := 1.0, 1.0
	for k := range limit + 1 {
		more -= choices * math.Pow(rate, float64(k)) * math.Pow(1-rate, float64(seeds-k))
		choices *= float64(seeds-k) / float64(k+1)
	}
	return more
}
