package shard

import (
	"context"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/fair"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/shard/internal/record"
)

// The workers remember the plan, and with it the ledger, for as long as one worker lives. If a shard
// may kill all workers, the planner first saves each plan in a key.

const (
	// The key is savedPrefix plus the name of the set. The last worker that leaves deletes the key.
	savedPrefix = "kith/plans/"
	savedTTL    = 24 * time.Hour
)

// lastPlan returns the newest plan that this worker can find, nil if there is none.
func (m *localMember) lastPlan() *record.Plan {
	if p := m.view.Plan(); p != nil && p.ID() == m.writer.plan.ID() {
		return p
	}

	last := m.remembered
	if saved, _ := m.readSaved(); saved.ID() > last.ID() {
		return saved
	}
	return last
}

func (w *worker) readSaved() (p *record.Plan, exists bool) {
	var item state.Item
	w.replica.View(func(machine *state.Machine) { item, exists = machine.Get(savedPrefix + w.set.name) })
	return record.ParsePlan(item.Value, w.set.count), exists
}

// save brings the key up to date with a plan. It is safe for concurrent use. The set works without
// the key, so errors are only logged.
func (w *worker) save(ctx context.Context, p *record.Plan) {
	keys, key := kv.NewStore(w.set.manager.replica), savedPrefix+w.set.name
	ctx = fair.WithClient(ctx, key) // so that this write does not queue behind the program's writes

	var err error
	switch saved, exists := w.readSaved(); {
	case p != nil && p.MustOutlive(w.set.minWorkers):
		if saved.ID() != p.Revision && !p.OnlyErrorsSince(saved) {
			_, err = keys.Set(ctx, key, record.Encode(*p), kv.TTL(savedTTL))
		}
	case exists:
		_, err = keys.Delete(ctx, key)
	}

	if err != nil && ctx.Err() == nil {
		w.log.Debug("cannot save the plan of shards", "error", err)
	}
}

// forgetSaved deletes the key if all workers leave.
func (m *localMember) forgetSaved() {
	var slots []*state.Slot
	err := m.replica.View(func(machine *state.Machine) {
		q, _ := machine.Queue(statepb.QueueName_GROUP, m.set.group)
		slots = slices.Clone(q.Slots)
	})

	if err == nil && !slices.ContainsFunc(slots, func(s *state.Slot) bool { return s.Token != m.id && !record.DecodeWorker(s).Leaving }) {
		m.save(m.session.Context, nil)
	}
}
