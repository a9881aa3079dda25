package plan

import (
	"slices"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// Input is the data that [Planner.Make] needs in addition to a [Decision]. An Input is expensive to
// collect, because it contains the lock of every shard. So the caller collects one only when a plan
// is due.
type Input struct {
	record.Content
	Set  string        // the name of the set
	Self record.Worker // the planner's record, which shares a slot with the plan

	// Left has the IDs of the workers that have left cleanly. Any other missing worker has died.
	Left          map[uint64]bool
	Retries       map[int]uint64 // see rules.SetFacts
	LoadsSignaled bool           // see rules.FactsOf
	RunningSets   int            // the number of sets that run on the planner's node
}

func (in Input) hasMembersOf(v *View) bool {
	return slices.EqualFunc(in.Workers, v.members, func(s *state.Slot, w record.Member) bool { return s.Token == w.ID })
}

// setFacts returns what the rules need to judge the shards. The last plan may be nil.
func (in Input) setFacts(v *View, last *record.Plan) rules.SetFacts {
	f := rules.SetFacts{
		Now:      record.Instant(in.Time),
		Revision: in.Revision,
		Shards:   make([]rules.ShardFacts, len(in.Locks)),
		Retries:  in.Retries,
	}

	present, reported := make(map[uint64]bool), false
	for _, w := range v.members {
		present[w.ID] = true
		if v.wantsShards(w) {
			w.Run = w.FirstID()
			f.Workers, reported = append(f.Workers, w.Worker), reported || w.Recent != nil
		}
	}

	if last != nil {
		f.Ledger, f.Planned = last.Ledger, len(last.WorkerIDs())
		for _, w := range last.Workers {
			if w.ID != 0 && !present[w.ID] && !in.Left[w.ID] {
				f.Losses = append(f.Losses, rules.Loss{PlanWorker: w, Shards: shardsLostWith(w.ID, in.Content, last)})
			}
		}
	}

	if !reported && f.Ledger.IsEmpty() { // saves decoding all locks
		return f
	}

	running := make(map[uint64]int)
	for index, slots := range in.Locks {
		if len(slots) > 0 {
			f.Shards[index] = rules.FactsOf(record.DecodeOwner(slots[0]), in.LoadsSignaled)
			running[record.WorkerOf(slots[0])] += oneIf(f.Shards[index].Loaded)
		}
	}
	for _, w := range v.members {
		if v.wantsShards(w) && v.isGood(w) && (w.Max == 0 || running[w.ID] < w.Max) {
			f.Vacant = append(f.Vacant, w.FirstID())
		}
	}
	return f
}

// shardsLostWith returns the shards that plan p gives to the worker with this ID. It leaves out
// shards that stayed with their previous owner, because they never reached the worker.
func shardsLostWith(id uint64, c record.Content, p *record.Plan) (shards []int) {
	for index, slots := range c.Locks {
		stayed := len(slots) > 0 && len(slots[0].Data) > 0 && slots[0].Revision <= p.Revision
		if owner, _ := p.Of(index); owner == id && !stayed {
			shards = append(shards, index)
		}
	}
	return shards
}

// trimLedger shrinks the ledger of a new plan if the plan does not fit into its slot. It first
// drops the deaths that no longer count against any shard. If that is not enough, it drops the
// whole ledger, because the assignment of owners matters more.
func (in Input) trimLedger(p *record.Plan) {
	for _, smaller := range []record.Ledger{{Deaths: p.Ledger.OpenDeaths(), Troubles: p.Ledger.Troubles}, {}} {
		if p.Ledger.IsEmpty() || uint64(len(record.EncodeWorker(in.Self, p))) <= in.ValueBytes {
			return
		}
		p.Ledger = smaller
	}
}
