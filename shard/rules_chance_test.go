package shard

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
)

func TestRandomKillsQuarantineNoShard(t *testing.T) {
	long.Test(t)
	for name, s := range map[string]scenario{
		"observers":      {count: 64, workers: 4},
		"members":        {count: 24, workers: 3, restarts: true},
		"two workers":    {count: 8, workers: 2},
		"few shards":     {count: 4, workers: 4},
		"many shards":    {count: 512, workers: 10},
		"two at a time":  {count: 64, workers: 6, batch: 1},
		"some are safe":  {count: 64, workers: 8, stable: 5},
		"slow detection": {count: 64, workers: 4, detection: 6 * time.Second},
	} {
		for i, every := range []time.Duration{10 * time.Second, 30 * time.Second, 5 * time.Minute} {
			for _, s.poisson = range []bool{false, true} {
				s.every = every
				f := newFleet(s, uint64(i))
				if f.endure(100); f.quarantined != nil {
					t.Errorf("%s, every %v, poisson %v: quarantined %v", name, every, s.poisson, f.wronged())
				}
			}
		}
	}
}

func TestKillerStandsOut(t *testing.T) {
	for name, c := range map[string]struct {
		scenario
		killers, crashes int // the latter at most
	}{
		"large fleet":  {scenario{count: 256, workers: 10, after: time.Second}, 1, 6},
		"observers":    {scenario{count: 64, workers: 4, after: 15 * time.Second}, 1, 10},
		"members":      {scenario{count: 24, workers: 3, restarts: true, after: time.Minute}, 1, 11},
		"two of them":  {scenario{count: 24, workers: 3, restarts: true, after: time.Second}, 2, 30},
		"random kills": {scenario{count: 64, workers: 4, every: 20 * time.Second, after: 5 * time.Second}, 1, 20},
	} {
		for seed := range uint64(3) {
			f := newFleet(c.scenario, seed)
			if c.every > 0 {
				f.endure(30)
			}
			if f.search(c.killers, c.crashes+1); f.crashes > c.crashes || len(f.wronged()) > 0 {
				t.Errorf("%s, seed %d: %d crashes; sound shards in quarantine: %v", name, seed, f.crashes, f.wronged())
			}
		}
	}
}

func TestLedgerForgetsKills(t *testing.T) {
	f := newFleet(scenario{count: 16, workers: 4, every: 20 * time.Second}, 1)
	f.endure(40)

	f.now = f.now.add(memory)
	if f.review(); !f.plan.Ledger.isEmpty() {
		t.Errorf("the ledger has %+v", f.plan.Ledger)
	}
}
