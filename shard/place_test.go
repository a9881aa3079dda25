package shard

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
)

// drawSet returns workers in any standing, and locks that they hold within their limits.
func drawSet(t *rapid.T) (workers []candidate, c content) {
	count := rapid.IntRange(1, 30).Draw(t, "count")
	for id := range rapid.Uint64Range(1, 6).Draw(t, "workers") {
		w := candidate{
			id:       id + 1,
			node:     fmt.Sprint("node-", id),
			weight:   rapid.IntRange(1, 3).Draw(t, "weight"),
			limit:    rapid.SampledFrom([]int{0, 0, 1, 4, 9}).Draw(t, "limit"),
			standing: rapid.SampledFrom([]standing{good, good, untried, failing, unreachable, drained}).Draw(t, "standing"),
		}
		if w.standing == failing {
			w.trial = rapid.IntRange(0, 2).Draw(t, "trial")
		}
		for _, i := range rapid.SliceOfN(rapid.IntRange(0, count-1), 0, 2).Draw(t, "failed") {
			w.failed = w.failed.with(i)
		}
		workers = append(workers, w)
	}

	c.locks = make([][]*state.Slot, count)
	held := make([]int, len(workers))
	for i := range c.locks {
		if w := rapid.IntRange(none, len(workers)-1).Draw(t, "holder"); w != none && workers[w].hasRoom(held[w]) {
			c.locks[i] = []*state.Slot{{Member: queue.MemberName(workers[w].node, workers[w].id)}}
			held[w]++
		}
	}
	return workers, c
}

// drawVerdict returns a verdict on the shards that have not failed.
func drawVerdict(t *rapid.T, workers []candidate, count int) shardVerdict {
	v := shardVerdict{hold: rapid.Bool().Draw(t, "hold")}
	for i := range count {
		if slices.ContainsFunc(workers, func(w candidate) bool { return w.failed.has(i) }) {
			continue
		}

		switch kind := rapid.IntRange(0, 12).Draw(t, "verdict"); kind {
		case 9:
			v.withheld = v.withheld.with(i)
		case 10, 11, 12:
			v.suspects = append(v.suspects, suspect{index: i, limit: 1 + kind%2, waits: kind > 10, trial: kind == 12})
		}
	}
	return v
}

func TestPlansRespectTheWorkers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		workers, c := drawSet(t)
		v := drawVerdict(t, workers, len(c.locks))
		p := makePlan("tenants", c, placement{workers: workers, verdict: v, spread: rapid.Bool().Draw(t, "spread")}, nil)
		if decodePlan(&state.Slot{Data: encodeWorker(workerRecord{}, p)}, len(c.locks)) == nil {
			t.Fatalf("invalid: %+v", p)
		}

		counts := p.ownerIDs()
		hasRoom := func(w candidate) bool { return w.standing != drained && w.hasRoom(counts[w.id]) }
		goodRoom := slices.ContainsFunc(workers, func(w candidate) bool { return w.standing == good && hasRoom(w) })
		for _, w := range workers {
			if w.limit > 0 && counts[w.id] > w.limit {
				t.Fatalf("%+v gets %d shards", w, counts[w.id])
			}
		}

		for i, slots := range c.locks {
			owner, successor := p.of(i)
			if v.withheld.has(i) && owner != 0 || p.Apart.has(i) && successor != 0 {
				t.Fatalf("shard %d is not kept apart: %+v", i, p)
			}
			if owner == 0 {
				if !p.Apart.has(i) && slices.ContainsFunc(workers, hasRoom) {
					t.Fatalf("shard %d has no owner, although there is room: %+v", i, p)
				}
				continue
			}

			w, entry := workers[owner-1], p.Workers[owner-1]
			stays := len(slots) > 0 && workerOf(slots[0]) == owner
			switch {
			case successor == owner, successor != 0 && workers[successor-1].standing == drained:
				t.Fatalf("shard %d has the successor %d: %+v", i, successor, p)
			case w.standing == good, w.standing == failing && (stays || entry.Trial > 0 && entry.Tries == i):
			case stays && (w.standing == untried || w.standing == drained && v.hold):
			case goodRoom, w.standing == drained && !stays:
				t.Fatalf("shard %d goes to %+v: %+v", i, w, p)
			}
		}
	})
}

// heldBy returns a lock for each of the workers with these IDs, or a free one for 0.
func heldBy(ids ...uint64) content {
	c := content{locks: make([][]*state.Slot, len(ids))}
	for i, id := range ids {
		if id != 0 {
			c.locks[i] = []*state.Slot{{Member: queue.MemberName("node", id)}}
		}
	}
	return c
}

func TestMoveOfAFailedShardIsNotCalledOff(t *testing.T) {
	for _, failed := range []bitmap{nil, bitmap{}.with(0)} {
		input := placement{
			workers: []candidate{{id: 1, weight: 1}, {id: 2, weight: 1}, {id: 3, weight: 1, failed: failed}},
			verdict: shardVerdict{ledger: ledger{Troubles: []trouble{{Index: 0}}}},
		}
		before := makePlan("tenants", heldBy(2), input, nil)
		if owner, _ := makePlan("tenants", heldBy(1), input, before).of(0); owner != 2 {
			t.Errorf("failed %v: the shard is on its way to worker 2, and the plan names %d", failed, owner)
		}
	}
}

// The planner knows of a quarantine before the workers that are failing because of that shard.
func TestQuarantineCostsNoRunningShard(t *testing.T) {
	for _, since := range []time.Duration{time.Second, 2 * maxAvoidance} {
		var h history
		failure := facts{now: time.Now(), others: []peer{{good: true}}, results: []result{{index: 0, err: "poison", alone: true}}}
		h.judgeWorker(failure)
		r := h.judgeWorker(facts{now: failure.now.Add(since), others: failure.others}).report
		if r.Trial == 0 {
			t.Fatalf("%v after the failure, the worker asks for no trial", since)
		}

		workers := []candidate{
			{id: 1, weight: 1},
			{id: 2, weight: 1, standing: failing, trial: r.Trial, blamed: r.Blamed, failed: r.Failed},
		}
		for phase, v := range map[string]shardVerdict{
			"pause": {withheld: bitmap{}.with(0)},
			"trial": {suspects: []suspect{{index: 0, limit: 1, waits: true, trial: true}}},
		} {
			v.ledger.Troubles = []trouble{{Index: 0, Quarantine: quarantine{Cause: "poison"}}}
			if owner, _ := makePlan("tenants", heldBy(0, 1), placement{workers: workers, verdict: v}, nil).of(1); owner != 1 {
				t.Errorf("%v after the failure, in the %s: the sound shard moves to worker %d", since, phase, owner)
			}
		}
	}
}
