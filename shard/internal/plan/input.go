package plan

import (
	"slices"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// Input is what [Planner.Make] needs beside the decision. It has all locks of the set, so the caller
// collects it only when a plan is due.
type Input struct {
	record.Content
	Set  string        // its name
	Self record.Worker // the planner's record, which shares a slot with the plan

	Left          map[uint64]bool // the workers that have left in order, by ID; others that are gone have died
	Retries       map[int]uint64  // see rules.SetFacts
	LoadsSignaled bool            // see rules.FactsOf
	RunningSets   int             // on the planner's node
}

func (in Input) hasMembersOf(v *View) bool {
	return slices.EqualFunc(in.Workers, v.members, func(s *state.Slot, w record.Member) bool { return s.Token == w.ID })
}

// setFacts returns what the rules need to judge the shards. last may be nil.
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

// shardsLostWith returns the shards that a plan gives a worker, except those that never reached it.
func shardsLostWith(id uint64, c record.Content, p *record.Plan) (shards []int) {
	for index, slots := range c.Locks {
		stayed := len(slots) > 0 && len(slots[0].Data) > 0 && slots[0].Revision <= p.Revision
		if owner, _ := p.Of(index); owner == id && !stayed {
			shards = append(shards, index)
		}
	}
	return shards
}

// trimLedger makes a new plan fit into its slot, as far as the ledger is in the way. It drops the closed
// deaths first, and then all: owners matter most.
func (in Input) trimLedger(p *record.Plan) {
	for _, smaller := range []record.Ledger{{Deaths: p.Ledger.OpenDeaths(), Troubles: p.Ledger.Troubles}, {}} {
		if p.Ledger.IsEmpty() || uint64(len(record.EncodeWorker(in.Self, p))) <= in.ValueBytes {
			return
		}
		p.Ledger = smaller
	}
}
