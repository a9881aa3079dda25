package shard

import (
	"time"

	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
)

// zoneCheckInterval is how often the planner checks whether the zones of the workers have changed.
const zoneCheckInterval = 2 * time.Second

// planner is the state that a localMember needs once it is the oldest worker. Package plan makes the
// decisions, and this file collects the facts for them.
type planner struct {
	plan.Planner
	zonesDue time.Time // see watchZones

	refusal    string    // why the cluster has refused the plan
	refusalEnd time.Time // no plan is made before this time
}

// nextPlan returns the plan that this worker's slot should have now, nil for none.
func (m *localMember) nextPlan() (p *record.Plan, wake time.Time) {
	if !m.view.IsPlanner() {
		return m.writer.plan, time.Time{}
	}
	if !passed(m.planner.refusalEnd) {
		return m.writer.plan, m.planner.refusalEnd
	}
	if until, ok := m.planner.Rests(m.view, time.Now()); ok {
		return m.writer.plan, until
	}
	m.planner.refusal = ""

	facts := plan.Facts{
		Leaving: m.isLeaving(),
		Last:    m.lastPlan(),
		Zones:   m.set.manager.zonesOf(m.view.Members()),
		Flaps:   m.flaps,
		Delay:   m.set.manager.late.Allow(0, 1),
	}
	decision := m.planner.Decide(m.view, facts, time.Now())
	if !decision.Due {
		return m.view.Plan(), decision.Wake
	}

	content, err := m.set.read()
	if err != nil {
		return m.view.Plan(), decision.Wake // the node has no state, so the session is about to end
	}

	input := plan.Input{
		Content:       content,
		Set:           m.set.name,
		Self:          m.record(),
		Left:          m.left,
		Retries:       m.readRetries(facts.Last),
		LoadsSignaled: m.loads.areSignaled(),
		RunningSets:   m.set.manager.runningSets(),
	}
	return m.planner.Make(decision, input, time.Now())
}

// watchZones tells the planner the zones from time to time. Gossip may bring a zone after the worker has
// joined, and an edit of the peers list changes it at any time.
func (m *localMember) watchZones() (wake time.Time) {
	p := &m.planner
	if !m.view.IsPlanner() || !p.UsesZones() {
		return time.Time{}
	}

	if passed(p.zonesDue) {
		p.NoteZones(m.set.manager.zonesOf(m.view.Members()))
		p.zonesDue = time.Now().Add(zoneCheckInterval)
	}
	return p.zonesDue
}

// zonesOf returns the zones of workers by node, "" for a node that has no zone or whose zone is not
// known yet.
func (m *Manager) zonesOf(workers []record.Member) map[string]string {
	if m.zone == nil {
		return nil
	}

	zones := make(map[string]string, len(workers))
	for _, w := range workers {
		zones[w.Node], _ = m.zone(w.Node)
	}
	return zones
}
