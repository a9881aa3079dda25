package rules

import (
	"testing"
	"time"

	"github.com/kith-go/kith/shard/internal/record"
)

func TestClosedDeathsDisplaceNoOpenOne(t *testing.T) {
	deaths := make([]record.Death, 2*MaxDeaths)
	deaths[0].Shards = record.Bitmap{}.With(0)

	got := JudgeShards(SetFacts{Ledger: record.Ledger{Deaths: deaths}, Shards: make([]ShardFacts, 1)}).Ledger
	if len(got.OpenDeaths()) != 1 || len(got.Deaths) != 1+MaxDeaths {
		t.Errorf("the ledger has %+v", got)
	}
}

func TestDeathOfSuccessorIsNoRandomKill(t *testing.T) {
	killer, other := record.Bitmap{}.With(0), record.Bitmap{}.With(1)
	j := shardJudge{Now: 3000, Shards: make([]ShardFacts, 2)}
	j.Ledger.Deaths = []record.Death{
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
	j := shardJudge{Planned: 4, Shards: make([]ShardFacts, 1)}
	for _, hit := range hits {
		j.Now = j.Now.Add(pause)
		d := record.Death{At: j.Now}
		if hit == 'x' {
			d.Shards, d.Proven, d.Lasted = d.Shards.With(0), true, Memory
		}
		j.Ledger.Deaths = append(j.Ledger.Deaths, d)
	}
	if j.standsOut(0) {
		t.Error("the shard stands out")
	}
}
