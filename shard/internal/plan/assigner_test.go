package plan

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// drawSet returns workers in any standing, and locks that they hold within their limits.
func drawSet(t *rapid.T) (workers []candidate, c record.Content) {
	standings := []record.Standing{record.Good, record.Good, record.Untried, record.Failing, record.Unreachable, record.Drained}
	count := rapid.IntRange(1, 30).Draw(t, "count")
	for id := range rapid.Uint64Range(1, 6).Draw(t, "workers") {
		w := candidate{
			id:       id + 1,
			node:     fmt.Sprint("node-", id),
			weight:   rapid.IntRange(1, 3).Draw(t, "weight"),
			limit:    rapid.SampledFrom([]int{0, 0, 1, 4, 9}).Draw(t, "limit"),
			standing: rapid.SampledFrom(standings).Draw(t, "standing"),
		}
		if w.standing == record.Failing {
			w.trial = rapid.IntRange(0, 2).Draw(t, "trial")
		}
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, count-1), 0, 2).Draw(t, "failed") {
			w.failed = w.failed.With(i)
		}
		workers = append(workers, w)
	}

	c.Locks = make([][]*state.Slot, count)
	held := make([]int, len(workers))
	for i := range c.Locks {
		if w := rapid.IntRange(none, len(workers)-1).Draw(t, "holder"); w != none && workers[w].hasRoom(held[w]) {
			c.Locks[i] = []*state.Slot{{Member: queue.MemberName(workers[w].node, workers[w].id)}}
			held[w]++
		}
	}
	return workers, c
}

// drawVerdict returns a verdict on the shards that have not failed.
func drawVerdict(t *rapid.T, workers []candidate, count int) rules.ShardVerdict {
	v := rules.ShardVerdict{Hold: rapid.Bool().Draw(t, "hold")}
	for i := range count {
		if slices.ContainsFunc(workers, func(w candidate) bool { return w.failed.Has(i) }) {
			continue
		}

		switch kind := rapid.IntRange(0, 12).Draw(t, "verdict"); kind {
		case 9:
			v.Withheld = v.Withheld.With(i)
		case 10, 11, 12:
			v.Suspects = append(v.Suspects, rules.Suspect{Index: i, Limit: 1 + kind%2, Waits: kind > 10, Trial: kind == 12})
		}
	}
	return v
}

func TestPlansRespectTheWorkers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		workers, c := drawSet(t)
		v := drawVerdict(t, workers, len(c.Locks))
		p := makePlan("tenants", c, assigner{workers: workers, verdict: v, spread: rapid.Bool().Draw(t, "spread")}, nil)
		if record.DecodePlan(&state.Slot{Data: record.EncodeWorker(record.Worker{}, p)}, len(c.Locks)) == nil {
			t.Fatalf("invalid: %+v", p)
		}

		counts := p.Shares()
		hasRoom := func(w candidate) bool { return w.standing != record.Drained && w.hasRoom(counts[w.id]) }
		goodRoom := slices.ContainsFunc(workers, func(w candidate) bool { return w.standing == record.Good && hasRoom(w) })
		for _, w := range workers {
			if w.limit > 0 && counts[w.id] > w.limit {
				t.Fatalf("%+v gets %d shards", w, counts[w.id])
			}
		}

		for i, slots := range c.Locks {
			owner, successor := p.Of(i)
			if v.Withheld.Has(i) && owner != 0 || p.Apart.Has(i) && successor != 0 {
				t.Fatalf("shard %d is not kept apart: %+v", i, p)
			}
			if owner == 0 {
				if !p.Apart.Has(i) && slices.ContainsFunc(workers, hasRoom) {
					t.Fatalf("shard %d has no owner, although there is room: %+v", i, p)
				}
				continue
			}

			w, entry := workers[owner-1], p.Workers[owner-1]
			stays := len(slots) > 0 && record.WorkerOf(slots[0]) == owner
			switch {
			case successor == owner, successor != 0 && workers[successor-1].standing == record.Drained:
				t.Fatalf("shard %d has the successor %d: %+v", i, successor, p)
			case w.standing == record.Good, w.standing == record.Failing && (stays || entry.Trial > 0 && entry.Tries == i):
			case stays && (w.standing == record.Untried || w.standing == record.Drained && v.Hold):
			case goodRoom, w.standing == record.Drained && !stays:
				t.Fatalf("shard %d goes to %+v: %+v", i, w, p)
			}
		}
	})
}

// heldBy returns a lock for each of the workers with these IDs, or a free one for 0.
func heldBy(ids ...uint64) record.Content {
	c := record.Content{Locks: make([][]*state.Slot, len(ids))}
	for i, id := range ids {
		if id != 0 {
			c.Locks[i] = []*state.Slot{{Member: queue.MemberName("node", id)}}
		}
	}
	return c
}

func TestMoveOfAFailedShardIsNotCalledOff(t *testing.T) {
	for _, failed := range []record.Bitmap{nil, record.Bitmap{}.With(0)} {
		input := assigner{
			workers: []candidate{{id: 1, weight: 1}, {id: 2, weight: 1}, {id: 3, weight: 1, failed: failed}},
			verdict: rules.ShardVerdict{Ledger: record.Ledger{Troubles: []record.Trouble{{Index: 0}}}},
		}
		before := makePlan("tenants", heldBy(2), input, nil)
		if owner, _ := makePlan("tenants", heldBy(1), input, before).Of(0); owner != 2 {
			t.Errorf("failed %v: the shard is on its way to worker 2, and the plan names %d", failed, owner)
		}
	}
}

// A shard whose owner has given it up goes to its successor, and the plan sends it back. Until a
// failure is reported, a new plan must not send a running shard in its place.
func TestDisplacedShardMovesNoOther(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var input assigner
		for w := range rapid.IntRange(2, 5).Draw(t, "workers") {
			weight := rapid.IntRange(1, 3).Draw(t, "weight")
			input.workers = append(input.workers, candidate{id: uint64(w + 1), node: string(rune('a' + w)), weight: weight})
		}
		holders := rapid.SliceOfN(rapid.Uint64Range(0, uint64(len(input.workers))), 1, 16).Draw(t, "holders")
		before := makePlan("tenants", heldBy(holders...), input, nil)

		displaced := rapid.SliceOfN(rapid.IntRange(0, len(holders)-1), 1, 4).Draw(t, "displaced")
		for i := range holders {
			owner, successor := before.Of(i)
			if holders[i] = owner; slices.Contains(displaced, i) {
				holders[i] = successor
			}
		}

		p := makePlan("tenants", heldBy(holders...), input, before)
		for i, holder := range holders {
			if owner, _ := p.Of(i); owner != holder && !slices.Contains(displaced, i) {
				t.Fatalf("shard %d moves: the locks are at %v, and the owners change from %v to %v", i, holders, before.Owners, p.Owners)
			}
		}
	})
}

// The planner knows of a quarantine before the workers that are failing because of that shard.
func TestQuarantineCostsNoRunningShard(t *testing.T) {
	for _, since := range []time.Duration{time.Second, 2 * rules.MaxAvoidance} {
		var h rules.History
		failure := rules.Facts{Now: time.Now(), Others: []rules.Peer{{Good: true}}, Results: []rules.Result{{Index: 0, Err: "poison", Alone: true}}}
		h.Judge(failure)
		r := h.Judge(rules.Facts{Now: failure.Now.Add(since), Others: failure.Others}).Report
		if r.Trial == 0 {
			t.Fatalf("%v after the failure, the worker asks for no trial", since)
		}

		workers := []candidate{
			{id: 1, weight: 1},
			{id: 2, weight: 1, standing: record.Failing, trial: r.Trial, blamed: r.Blamed, failed: r.Failed},
		}
		for phase, v := range map[string]rules.ShardVerdict{
			"pause": {Withheld: record.Bitmap{}.With(0)},
			"trial": {Suspects: []rules.Suspect{{Index: 0, Limit: 1, Waits: true, Trial: true}}},
		} {
			v.Ledger.Troubles = []record.Trouble{{Index: 0, Quarantine: record.Quarantine{Cause: "poison"}}}
			if owner, _ := makePlan("tenants", heldBy(0, 1), assigner{workers: workers, verdict: v}, nil).Of(1); owner != 1 {
				t.Errorf("%v after the failure, in the %s: the sound shard moves to worker %d", since, phase, owner)
			}
		}
	}
}
