package plan

import (
	"reflect"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// planAlone returns the next plan of the only worker of a set of two shards. Its last plan has this ledger.
func planAlone(l record.Ledger, valueBytes uint64) *record.Plan {
	self, now := record.Worker{Node: "alpha", Count: 2, Weight: 1}, time.Now()
	c := heldBy(0, 0)
	c.Workers, c.ValueBytes = []*state.Slot{{Token: 1, Revision: 1, Data: record.Encode(self)}}, valueBytes

	workers := []candidate{{id: 1, node: self.Node, weight: 1}}
	last := makePlan("jobs", c, assigner{workers: workers, verdict: rules.ShardVerdict{Ledger: l}}, nil)
	v := NewView(1, self.Node, self.Count).WithMembers(c.Workers, now).WithPlan(last)

	var p Planner
	next, _ := p.Make(p.Decide(v, Facts{Last: last}, now), Input{Content: c, Set: "jobs", Self: self}, now)
	return next
}

func TestOversizedPlanDropsClosedDeathsFirst(t *testing.T) {
	troubles := []record.Trouble{{Index: 1, Quarantine: record.Quarantine{Cause: "its owners keep dying", Kills: 1, Due: 15_000}}}
	withDeaths := func(open, closed int) record.Ledger {
		deaths := make([]record.Death, open+closed)
		for i := range deaths {
			deaths[i] = record.Death{Run: uint64(100 + i), Node: "bravo"}
			if i < open {
				deaths[i].Shards = record.Bitmap{}.With(0)
			}
		}
		return record.Ledger{Deaths: deaths, Troubles: troubles}
	}

	for name, c := range map[string]struct{ before, want record.Ledger }{
		"all fit":                {withDeaths(1, 2), withDeaths(1, 2)},
		"too many closed deaths": {withDeaths(1, rules.MaxDeaths), withDeaths(1, 0)},
		"too many open deaths":   {withDeaths(rules.MaxDeaths, 1), record.Ledger{}},
	} {
		t.Run(name, func(t *testing.T) {
			if p := planAlone(c.before, 1<<10); !reflect.DeepEqual(p.Ledger, c.want) {
				t.Errorf("got %+v, want %+v", p.Ledger, c.want)
			}
		})
	}
}

func TestClosedDeathsAreReviewedOnlyToExpire(t *testing.T) {
	open, closed := record.Death{Shards: record.Bitmap{}.With(0)}, record.Death{}
	for name, c := range map[string]struct {
		deaths []record.Death
		after  time.Duration
	}{
		"open":   {[]record.Death{open}, deathReview},
		"both":   {[]record.Death{closed, open, closed}, deathReview},
		"closed": {[]record.Death{closed}, rules.Memory},
	} {
		t.Run(name, func(t *testing.T) {
			v, now := new(View), time.Now()
			p := Planner{settled: v, made: now}
			p.verdict.Ledger.Deaths = c.deaths
			if wake, rests := p.Rests(v, now); !rests || wake.Sub(now) != c.after {
				t.Errorf("the planner wakes after %v, want %v", wake.Sub(now), c.after)
			}

			if _, rests := p.Rests(v, now.Add(c.after)); rests {
				t.Errorf("no review is due after %v", c.after)
			}
		})
	}
}

func TestPlanStaysDueWhileTheViewIsOld(t *testing.T) {
	now, self := time.Now(), &state.Slot{Token: 1, Revision: 1, Data: record.Encode(record.Worker{Count: 1, Weight: 1})}
	v := NewView(1, "alpha", 1).WithMembers([]*state.Slot{self}, now.Add(-settleTime))
	in := Input{Content: heldBy(0)}
	in.Workers = []*state.Slot{self, {Token: 2}}

	var p Planner
	if next, _ := p.Make(p.Decide(v, Facts{}, now), in, now); next != nil {
		t.Errorf("planned %+v without the second worker", next)
	}
	if !p.Decide(v, Facts{}, now).Due {
		t.Error("no plan is due")
	}
}
