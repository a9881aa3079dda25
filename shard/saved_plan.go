package shard

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/fair"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/kv"
)

// The workers remember the plan, and with it the ledger, for as long as one of them lives. When a
// shard may kill them all, the planner first saves each plan in a key.

const (
	// savedPrefix and the name of a set are the key. The last worker that leaves deletes it.
	savedPrefix = "kith/plans/"
	savedTTL    = 24 * time.Hour
)

// lastPlan returns the newest plan that this worker can find, nil if there is none.
func (m *localMember) lastPlan() *plan {
	if m.plan != nil && m.planner.plan.revision() == m.plan.Revision {
		return m.plan
	}

	last := m.remembered
	if saved, _ := m.readSaved(); saved.revision() > last.revision() {
		return saved
	}
	return last
}

func (m *localMember) readSaved() (p *plan, exists bool) {
	var item state.Item
	m.replica.View(func(machine *state.Machine) { item, exists = machine.Get(savedPrefix + m.set.name) })
	return parsePlan(item.Value, m.set.count), exists
}

// mustOutlive reports whether a plan must outlive its workers: deaths repeat, there is no node
// beside an owner and its successor, or the set could not start again with so few workers.
func (p *plan) mustOutlive(minWorkers int) bool {
	nodes := make(map[string]bool)
	for _, w := range p.Workers {
		nodes[w.Node] = true
	}
	for _, d := range p.Ledger.openDeaths() {
		nodes[d.Node] = true
	}
	delete(nodes, "")

	unwitnessed := len(nodes) == 2 || len(nodes) == 1 && len(p.Owners) > 1 // or there is nothing else to protect
	return len(p.Ledger.openDeaths()) > 1 || p.Apart != nil || unwitnessed || len(p.workerIDs()) < minWorkers
}

// onlyErrorsSince reports whether p can differ from an earlier plan, which may be nil, only because
// functions return errors. Such plans are frequent, and would fill the history of keys.
func (p *plan) onlyErrorsSince(earlier *plan) bool {
	plain := func(p *plan) bool { return p != nil && p.Ledger.openDeaths() == nil && p.Apart == nil }
	return p.Ledger.Troubles != nil && plain(p) && plain(earlier) && maps.Equal(p.workerIDs(), earlier.workerIDs())
}

// save brings the key up to date with a plan. It is safe for concurrent use. The set works without
// the key, so errors are only logged.
func (m *localMember) save(ctx context.Context, p *plan) {
	keys, key := kv.NewStore(m.set.manager.replica), savedPrefix+m.set.name
	ctx = fair.WithClient(ctx, key) // it does not wait behind the program's keys

	var err error
	switch saved, exists := m.readSaved(); {
	case p != nil && p.mustOutlive(m.set.minWorkers):
		if saved.revision() != p.Revision && !p.onlyErrorsSince(saved) {
			_, err = keys.Set(ctx, key, encode(*p), kv.TTL(savedTTL))
		}
	case exists:
		_, err = keys.Delete(ctx, key)
	}

	if err != nil && ctx.Err() == nil {
		m.log.Debug("cannot save the plan of shards", "error", err)
	}
}

// forgetSaved deletes the key if all workers leave.
func (m *localMember) forgetSaved() {
	var slots []*state.Slot
	err := m.replica.View(func(machine *state.Machine) {
		q, _ := machine.Queue(statepb.QueueName_GROUP, m.set.group)
		slots = slices.Clone(q.Slots)
	})

	if err == nil && !slices.ContainsFunc(slots, func(s *state.Slot) bool { return s.Token != m.id && !decodeWorker(s).Leaving }) {
		m.save(m.session.Context, nil)
	}
}
