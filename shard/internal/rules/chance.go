package rules

import (
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

// Workers also die for reasons other than their shards, and among many shards, some shard will be
// on several dying workers by chance. So an accused shard is compared with a control group: the
// workers that have died without an accused shard. A shard is accused after provenDeaths deaths in
// which it was the worker's only suspect. If several shards kill their owners, the deaths that each
// shard causes count in the control group only until that shard is accused.

const (
	// maxChance is the highest probability of a coincidence at which a shard is quarantined for its
	// owners' deaths. It is small because a dying worker has many shards, and each of them could be
	// blamed by chance. With a tenth of this value, a quarantine would take about one more crash.
	maxChance = 1e-5

	// minLife is the shortest interval that is assumed between two deaths, because a planner may
	// see both deaths at once.
	minLife = time.Second
)

// standsOut reports whether the owners of an accused shard die clearly faster than other workers.
// It always returns true if no other workers die.
func (j *shardJudge) standsOut(index int) bool {
	own := j.Ledger.DeathsWith(index)
	rate := j.controlRate(own[0].At)

	// The earliest deaths may be coincidences from before the shard began to kill its owners. So
	// test the latest death, then the latest two, and so on. One unlikely series is enough.
	var lived time.Duration
	for i := len(own) - 1; i > 0; i-- {
		life := own[i].At.Since(own[i-1].At)
		if own[i].Proven { // the shard may have waited without an owner for part of that time
			life = min(life, own[i].Lasted)
		}
		lived += max(life, minLife)

		if isUnlikely(len(own)-i, rate*lived.Seconds()) {
			return true
		}
	}
	return false
}

// controlRate returns the deaths per second of a worker without an accused shard. Workers die in
// waves, so it computes the mean rate over several periods, and returns the highest. Each period
// begins with a death and ends now. The argument from is the latest time at which a period may
// begin.
//
// controlRate adds one standard error to the rate, because the control group has few deaths. The
// group is smallest when the accused shard was on many dying workers by chance, and a rate that is
// too low would then quarantine a harmless shard.
func (j *shardJudge) controlRate(from record.Instant) float64 {
	var accused []int
	for index := range j.Shards {
		if j.deathsOf(index).isAccused() {
			accused = append(accused, index)
		}
	}

	// Until a shard is a suspect, it has a successor, which it can kill too. The planner then
	// records both deaths at the same instant, and neither belongs in the control group.
	withSuccessor := make(map[record.Instant]bool)
	for _, index := range accused {
		own := j.Ledger.DeathsWith(index)
		for _, d := range own[:min(len(own), suspectDeaths)] {
			withSuccessor[d.At] = true
		}
	}

	var deaths, rate float64
	// Older entries are incomplete: forgetDeaths has dropped the deaths that count against no
	// shard.
	latest := j.Ledger.Deaths[max(len(j.Ledger.Deaths)-MaxDeaths, 0):]
	for i, d := range slices.Backward(latest) {
		if !slices.ContainsFunc(accused, d.Shards.Has) && !withSuccessor[d.At] {
			deaths++
		}
		if d.At <= from || i == 0 {
			rate = max(rate, (deaths+math.Sqrt(deaths))/max(j.Now.Since(d.At), minLife).Seconds())
		}
	}
	return rate / float64(max(j.Planned-1, 1))
}

// isUnlikely reports whether this number of deaths is improbably high for a Poisson distribution
// with this mean.
func isUnlikely(deaths int, mean float64) bool {
	n := float64(deaths)
	return n > mean && math.Exp(-mean)*math.Pow(mean, n)/math.Gamma(n+1) <= maxChance
}
