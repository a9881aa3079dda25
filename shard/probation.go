package shard

import (
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/shard/internal/record"
)

// untriedAfter is how long the first load of a worker may take before the planner gives the rest of
// its share to others.
const untriedAfter = time.Second

// probation is the state of a localMember that has joined a running set, or whose load has hung, and
// that has not loaded a shard since. It takes one shard, so that a release that hangs holds up no
// other. If that loads quickly, the planner never learns of it. The zero value is no probation.
type probation struct {
	pending bool      // it must load a shard
	active  bool      // and another worker has shown that this is possible
	trial   int       // the shard that it asks for; none if the plan gives it none
	asked   time.Time // since when
	untried bool      // it has been loading for untriedAfter
}

// hasProvenPeer reports whether another worker has loaded shards that run well.
func (m *localMember) hasProvenPeer() bool {
	return m.anyOther(func(w record.Member) bool { return w.Serves && !w.Failing && (w.Loads || w.Handles) })
}

func (m *localMember) endProbation() {
	if m.probation.active {
		m.markParts()
	}
	m.probation = probation{}
}

// chooseTrial picks one of the shards that the plan gives this worker.
func (m *localMember) chooseTrial() {
	b := &m.probation
	planned := func(index int) bool {
		owner, _ := m.plan.Of(index)
		return owner == m.id
	}
	if b.active && (b.trial == none || !planned(b.trial)) {
		m.nextTrial()
	}
}

// nextTrial picks the next of the shards that the plan gives this worker.
func (m *localMember) nextTrial() {
	b := &m.probation
	from := b.trial + 1
	b.trial, b.asked = none, time.Now()

	for n := range m.set.count {
		index := (from + n) % m.set.count
		if owner, _ := m.plan.Of(index); owner == m.id {
			b.trial = index
			return
		}
	}
}

// checkProbation follows the other workers and the trial.
func (m *localMember) checkProbation() {
	b, g := &m.probation, &m.progress
	if active := b.pending && m.hasProvenPeer(); active != b.active {
		*b = probation{pending: true, active: active, trial: none}
		m.chooseTrial()
		m.markParts()
	}
	if !b.active {
		return
	}

	b.untried = len(g.late) > 0 || len(g.loading) > 0 && m.overdue(g.loading[0].since.Add(untriedAfter), loadHops)
	if m.owned == 0 && b.trial != none && m.overdue(b.asked.Add(m.set.drainTimeout+returnGrace), 2*late.Commit) { // its owner is stuck
		m.nextTrial()
		m.markParts()
	}
}

// refusesOnProbation reports whether the probation keeps this worker out of a shard's queue. first
// is whether it would get the shard at once.
func (m *localMember) refusesOnProbation(index int, first bool) bool {
	if !m.probation.active || m.plan == nil {
		return false
	}

	owner, _ := m.plan.Of(index)
	known := m.plan.Worker(m.id).Standing != record.Good
	abandoned := first && m.impatient && !m.members[0].Compares // an older planner finds no other owner
	switch {
	case known || abandoned || m.plan.Apart.Has(index):
		return owner != m.id
	case m.owned > 0 || m.history.IsFailing() && m.members[0].Reports:
		return true
	}
	return !first && m.probation.trial != none && m.probation.trial != index
}
