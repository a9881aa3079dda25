package shard

import (
	"math"
	"slices"
	"time"
)

// Workers also die for reasons outside the program, as on spot machines. Among many shards, one is
// then on several of these workers in a row. So the deaths of a shard's owners prove nothing until
// random kills are unlikely to have done the same to any shard of the set.

const (
	// maxChance is the accepted probability of a wrong quarantine if no other worker has died. It
	// falls with the square of the unrelated deaths, so that its sum over many kills stays small.
	maxChance = 0.003

	// maxChanceToWait limits the odds of a suspect that waits for its turn without an owner.
	maxChanceToWait = 1.0

	// Few unrelated deaths say little about the rate of random kills. So the rules also assume that
	// each death during a run of the shard was a kill, but at most one in minKillInterval.
	minKillInterval = 3 * time.Second

	// minRun limits the weight of deaths that come together.
	minRun = 500 * time.Millisecond

	// A shard whose last steadyRuns took equally long explains the deaths of its owners. So several
	// shards that kill do not pass for random kills.
	steadyRuns = 3
)

// culprit returns the suspect that has caused the latest death, or none if that is uncertain.
func (j *shardJudge) culprit(suspects []int) int {
	odds := j.odds()
	index, least := none, maxChance/float64(len(j.shards))
	for _, i := range suspects {
		if chance := odds.of(i); chance <= least && j.deathsOf(i).deaths >= quarantineDeaths {
			index, least = i, chance
		}
	}
	if index == none {
		return none
	}

	recent := odds.runs(index)[:quarantineDeaths-1]
	for other := range odds.deaths[len(odds.deaths)-1].Shards.all() {
		apart := 0
		for _, r := range recent {
			apart += oneIf(!odds.deaths[r.to].Shards.has(other))
		}
		if other != index && (apart < separateDeaths || j.ledger.isQuarantined(other)) {
			return none
		}
	}
	return index
}

// odds compares the deaths in a ledger with random kills.
type odds struct {
	deaths    []death
	explained []bool // by a steady shard, for each death
	workers   []int  // at least, for each death
}

func (j *shardJudge) odds() odds {
	o := odds{deaths: j.ledger.Deaths, explained: make([]bool, len(j.ledger.Deaths))}

	// If many deaths are known to have other causes, some shards are steady by chance.
	if 4*len(j.ledger.openDeaths()) > 3*len(o.deaths) {
		for index := range j.shards {
			for _, r := range steady(o.runs(index)) {
				o.explained[r.from], o.explained[r.to] = true, true
			}
		}
	}

	for i, d := range o.deaths {
		older := 0 // the workers that have outlived it, since the set may have shrunk
		for _, later := range o.deaths[i:] {
			older += oneIf(later.Run < d.Run)
		}
		for _, w := range j.workers {
			older += oneIf(w.Run < d.Run)
		}

		o.workers = append(o.workers, max(older+1, len(j.workers)))
	}
	return o
}

// of estimates the probability that random kills hit the owners of a shard as often and as soon as
// they have died, times the square of the unrelated deaths. The shard must have a death.
func (o odds) of(index int) float64 {
	workers := 2
	for i, d := range o.deaths {
		if d.Shards.has(index) {
			workers = max(workers, o.workers[i])
		}
	}
	runs := o.runs(index)
	unrelated := o.unrelated(index, runs)

	// The unrelated deaths are the kills of all workers but the shard's owner.
	miss := 1 - 1/float64(workers)
	span := o.deaths[len(o.deaths)-1].At.since(o.deaths[0].At)
	rate := unrelated / miss / max(span, time.Second).Seconds()

	// At that rate, kills would have had to end each of the last n runs within the longest of them.
	// The best n counts, since the shard may have been sound before.
	chance, assumed, longest := 1.0, 1.0, 0.0
	for i, r := range runs {
		longest = max(longest, r.lasted.Seconds())
		observed := math.Pow(1-math.Pow(miss, rate*longest), float64(i+1))
		assumed *= 1 - math.Pow(miss, min(r.lasted.Seconds()/minKillInterval.Seconds(), o.killsDuring(r)))
		chance = min(chance, max(observed, assumed))
	}
	return (1 - miss) * chance * (1 + unrelated) * (1 + unrelated)
}

// unrelated counts the deaths that neither this shard nor a steady one explains. A shard that kills
// at once also kills its successor, to which no plan has given it.
func (o odds) unrelated(index int, runs []fatalRun) (n float64) {
	atOnce := slices.ContainsFunc(runs, func(r fatalRun) bool { return r.lasted == minRun })
	for i, d := range o.deaths {
		coincides := func(own death) bool {
			return own.Shards.has(index) && max(d.At.since(own.At), own.At.since(d.At)) < minRun
		}
		if !d.Shards.has(index) && !o.explained[i] && !(atOnce && slices.ContainsFunc(o.deaths, coincides)) {
			n++
		}
	}
	return n
}

// killsDuring counts the death that has ended a run, and the unexplained ones that it has survived.
func (o odds) killsDuring(r fatalRun) float64 {
	n := 1
	for i := r.from + 1; i < r.to; i++ {
		n += oneIf(!o.explained[i] && o.deaths[r.to].At.since(o.deaths[i].At) < r.lasted)
	}
	return float64(n)
}

// fatalRun is the time of a shard between two deaths of its owners.
type fatalRun struct {
	from, to int           // indexes of the deaths
	lasted   time.Duration // at least minRun
}

// runs returns the runs of a shard, latest first.
func (o odds) runs(index int) (runs []fatalRun) {
	previous := none
	for i, d := range o.deaths {
		if !d.Shards.has(index) {
			continue
		}

		if previous != none {
			lasted := d.At.since(o.deaths[previous].At)
			if len(runs)+1 >= suspectDeaths { // it may have waited for its turn
				lasted = min(lasted, d.Lasted)
			}
			runs = append(runs, fatalRun{previous, i, max(lasted, minRun)})
		}
		previous = i
	}

	slices.Reverse(runs)
	return runs
}

// steady returns the latest runs that have lasted about equally long, nil if they are too few.
func steady(runs []fatalRun) []fatalRun {
	differs := func(r fatalRun) bool { return (r.lasted - runs[0].lasted).Abs() > runs[0].lasted/8+time.Second }
	if n := slices.IndexFunc(runs, differs); n >= 0 {
		runs = runs[:n]
	}
	if len(runs) < steadyRuns {
		return nil
	}
	return runs
}
