package rules

import (
	"math"
	"slices"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

// Workers also die for reasons other than their shards, and among many shards one is always unlucky.
// So an accused shard, one with provenDeaths, is compared with a control group: the workers that
// have died without an accused shard. Several shards that kill pass for random kills of each other
// only until they are accused.

const (
	// maxChance is how likely the deaths of a shard in quarantine may be by chance. It is small
	// because every death tests many shards. A tenth of it costs about one more crash.
	maxChance = 1e-5

	// minLife is the least time that counts between two deaths. A planner may see both at once.
	minLife = time.Second
)

// standsOut reports whether the owners of an accused shard die clearly faster than other workers.
// That is always so if no others die.
func (j *shardJudge) standsOut(index int) bool {
	own := j.Ledger.DeathsWith(index)
	rate := j.controlRate(own[0].At)

	// It may have been unlucky before it began to kill, so its latest deaths can suffice.
	var lived time.Duration
	for i := len(own) - 1; i > 0; i-- {
		life := own[i].At.Since(own[i-1].At)
		if own[i].Proven { // it may have waited for its turn
			life = min(life, own[i].Lasted)
		}
		lived += max(life, minLife)

		if isUnlikely(len(own)-i, rate*lived.Seconds()) {
			return true
		}
	}
	return false
}

// controlRate returns the deaths per second of a worker without an accused shard. Kills come in
// waves, so it is the highest mean of the periods that reach back to from, or further.
//
// It includes one standard error. The count is small, and is lowest just when a shard is unlucky.
func (j *shardJudge) controlRate(from record.Instant) float64 {
	var accused []int
	for index := range j.Shards {
		if j.deathsOf(index).isAccused() {
			accused = append(accused, index)
		}
	}

	// Until it is a suspect, a shard can also kill its successor. One plan then sees both deaths.
	withSuccessor := make(map[record.Instant]bool)
	for _, index := range accused {
		own := j.Ledger.DeathsWith(index)
		for _, d := range own[:min(len(own), suspectDeaths)] {
			withSuccessor[d.At] = true
		}
	}

	var deaths, rate float64
	latest := j.Ledger.Deaths[max(len(j.Ledger.Deaths)-MaxDeaths, 0):] // before these, closed ones are missing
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

// isUnlikely reports whether so many deaths are too many for a Poisson distribution with this mean.
func isUnlikely(deaths int, mean float64) bool {
	n := float64(deaths)
	return n > mean && math.Exp(-mean)*math.Pow(mean, n)/math.Gamma(n+1) <= maxChance
}
