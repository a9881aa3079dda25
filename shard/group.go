package shard

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
)

// setView replaces the view. The caller need not notify the planner or the review, because both
// detect a new view by comparing pointers.
func (m *localMember) setView(v *plan.View) {
	if v.IsDrained() != m.view.IsDrained() {
		m.markParts()
	}
	m.view = v
}

// readDrained brings the drained nodes up to date.
func (m *localMember) readDrained() {
	var nodes map[string]bool
	if m.replica.View(func(machine *state.Machine) { nodes = drainedNodes(machine) }) == nil {
		m.setView(m.view.WithDrained(nodes))
	}
}

// readGroup brings the members and the plan up to date.
func (m *localMember) readGroup() {
	var slots []*state.Slot
	var lost []string
	m.replica.View(func(machine *state.Machine) {
		q, _ := machine.Queue(statepb.QueueName_GROUP, m.set.group)
		if q.Revision == m.groupRevision {
			return
		}

		m.groupRevision, slots = q.Revision, slices.Clone(q.Slots)
		for _, w := range m.view.Members() {
			if _, open := machine.Session(w.Session); !open && !w.Leaving {
				lost = append(lost, w.Node)
			} else if _, stays := q.Find(w.ID); !stays {
				m.left[w.ID] = true
			}
		}
	})
	if len(slots) == 0 {
		return
	}

	for _, node := range lost {
		m.flaps.Add(node, time.Now())
	}

	before := m.view
	m.setView(before.WithMembers(slots, time.Now()))
	m.loads.learnFrom(m.view.Members())
	m.checkCount()

	if first := slots[0]; first.Revision != before.Oldest().Revision {
		if p := record.DecodePlan(first, m.set.count); p != nil && (before.Plan() == nil || p.ID() != before.Plan().ID()) {
			m.adopt(p)
		}
	}
}

// adopt makes p the plan that this worker follows.
func (m *localMember) adopt(p *record.Plan) {
	m.setView(m.view.WithPlan(p))
	m.remembered, m.patience = p, patience{planned: time.Now(), changed: time.Now()}
	m.probation.follow(p, m.id)
	m.notePauses(p)

	planned := p.WorkerIDs()
	maps.DeleteFunc(m.left, func(id uint64, _ bool) bool { return !planned[id] })

	for index := range m.set.count {
		if owner, successor := p.Of(index); owner == m.id || successor == m.id || m.parts[index] != nil {
			m.mailbox.mark(index)
		}
	}

	if p.Revision >= m.id && p.Moves > 0 { // skip plans that are older than this worker, or change no owner
		m.set.manager.timeline.Add(timeline.Event{
			Kind:  timeline.Shards,
			Text:  fmt.Sprintf("shards %s: new owners for %d of %d, on %s", m.set.name, p.Moves, m.set.count, phrase.Count(len(p.WorkerIDs()), "worker")),
			Cause: p.Cause,
			ID:    fmt.Sprint("plan ", p.Revision),
		})
	}
}
