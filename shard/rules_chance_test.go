package shard

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

// Without the control group, most of these runs quarantine a shard.
func TestRandomKillsRarelyQuarantine(t *testing.T) {
	long.Test(t)
	const runs = 30
	for name, s := range map[string]scenario{
		"observers":      {count: 64, workers: 4},
		"members":        {count: 24, workers: 3, restarts: true},
		"few shards":     {count: 4, workers: 8},
		"two at a time":  {count: 64, workers: 6, batch: 1},
		"some are safe":  {count: 64, workers: 8, stable: 4},
		"slow detection": {count: 64, workers: 4, detection: 6 * time.Second},
	} {
		wrong := 0
		for seed := range uint64(runs) {
			s.every, s.poisson = []time.Duration{10 * time.Second, 30 * time.Second, 3 * time.Minute}[seed%3], seed%2 == 0
			f := newFleet(s, seed)
			f.endure(40)
			wrong += oneIf(len(f.wronged()) > 0)
		}
		if wrong > runs/10 {
			t.Errorf("%s: %d of %d runs have quarantined a shard", name, wrong, runs)
		}
	}
}

func TestKillersStandOut(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		killers, crashes int // the median of the latter at most
	}{
		"one":          {scenario{count: 64, workers: 8, after: 15 * time.Second}, 1, 8},
		"two":          {scenario{count: 24, workers: 3, restarts: true, after: time.Second}, 2, 20},
		"two slow":     {scenario{count: 64, workers: 8, after: time.Minute}, 2, 20},
		"random kills": {scenario{count: 64, workers: 8, every: 20 * time.Second, after: 4 * time.Second}, 1, 15},
	} {
		var crashes []int
		for seed := range uint64(9) {
			f := newFleet(c.scenario, seed)
			if c.every > 0 {
				f.endure(15)
			}
			f.search(c.killers, 4*c.crashes)
			crashes = append(crashes, f.crashes)
		}
		if slices.Sort(crashes); crashes[len(crashes)/2] > c.crashes || slices.Max(crashes) > 3*c.crashes {
			t.Errorf("%s: found after %v crashes", name, crashes)
		}
	}
}

func TestLedgerForgetsKills(t *testing.T) {
	f := newFleet(scenario{count: 16, workers: 4, every: 20 * time.Second}, 1)
	if f.endure(4 * maxDeaths); len(f.plan.Ledger.Deaths) > 2*maxDeaths {
		t.Errorf("the ledger has %d deaths", len(f.plan.Ledger.Deaths))
	}

	f.now = f.now.add(memory)
	if f.review(); !f.plan.Ledger.isEmpty() {
		t.Errorf("the ledger has %+v", f.plan.Ledger)
	}
}

func TestClosedDeathsDisplaceNoOpenOne(t *testing.T) {
	deaths := make([]death, 2*maxDeaths)
	deaths[0].Shards = bitmap{}.with(0)

	got := judgeShards(setFacts{ledger: ledger{Deaths: deaths}, shards: make([]shardFacts, 1)}).ledger
	if len(got.openDeaths()) != 1 || len(got.Deaths) != 1+maxDeaths {
		t.Errorf("the ledger has %+v", got)
	}
}

func TestDeathOfSuccessorIsNoRandomKill(t *testing.T) {
	killer, other := bitmap{}.with(0), bitmap{}.with(1)
	j := shardJudge{setFacts: setFacts{now: 3000, shards: make([]shardFacts, 2)}}
	j.ledger.Deaths = []death{
		{At: 1000, Shards: killer},
		{At: 1000, Shards: other},
		{At: 2000, Shards: killer, Proven: true},
		{At: 3000, Shards: killer, Proven: true},
	}
	if rate := j.controlRate(1000); rate != 0 {
		t.Errorf("other workers die %v times a second", rate)
	}
}

// One of four workers is killed at a time, and two thirds of the kills hit the same shard. One shard
// in some thousands is that unlucky.
func TestFewOtherDeathsProveNoLowRate(t *testing.T) {
	const hits, pause = "-xx-xx-x-x-xx-xxxxx", 20 * time.Second
	j := shardJudge{setFacts: setFacts{planned: 4, shards: make([]shardFacts, 1)}}
	for _, hit := range hits {
		j.now = j.now.add(pause)
		d := death{At: j.now}
		if hit == 'x' {
			d.Shards, d.Proven, d.Lasted = d.Shards.with(0), true, memory
		}
		j.ledger.Deaths = append(j.ledger.Deaths, d)
	}
	if j.standsOut(0) {
		t.Error("the shard stands out")
	}
}
