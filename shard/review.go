package shard

import (
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// reviewInterval is how often the rules are applied to facts that change without a signal.
const reviewInterval = time.Second

// reviewAt returns when to apply the rules to this worker again, zero for never.
func (m *localMember) reviewAt() time.Time {
	switch g := &m.progress; {
	case g.view != m.view || g.changed || len(g.results) > 0:
		return time.Now()
	case g.verdict.Report.Slow != nil || m.history.AwaitsComparison():
		return plan.Earliest(g.verdict.Changes, g.reviewed.Add(reviewInterval))
	default:
		return g.verdict.Changes
	}
}

// review applies the rules to this worker, and acts on the verdict.
func (m *localMember) review() {
	g, f := &m.progress, m.facts()
	v := m.history.Judge(f)
	g.results, g.changed = nil, false
	g.verdict, g.view, g.reviewed = v, m.view, f.Now

	for _, index := range v.Cancel {
		g.late[index].shard.cancel(rules.NotLoaded(f.Slow[index]))
		m.followFailure(g.late[index])
	}

	m.storeReadiness()
}

// failureReport returns the report of the verdict on the worker's keys, if that finds a fault, and
// otherwise the report on its shards. It also returns whether the node must be unready.
func (m *localMember) failureReport() (r record.FailureReport, unready bool) {
	if v := m.keyReview.verdict; v.Report.Failing {
		return v.Report, v.Unready
	}
	return m.progress.verdict.Report, m.progress.verdict.Unready
}

// storeReadiness passes the verdicts on to Manager.Ready.
func (m *localMember) storeReadiness() {
	if r, unready := m.failureReport(); unready && !m.view.IsDrained() {
		m.unready.Store(new(r.Error))
	} else {
		m.unready.Store(nil)
	}
}

func (m *localMember) facts() rules.Facts {
	g := &m.progress
	f := rules.Facts{
		Now:           time.Now(),
		Client:        m.set.client,
		LoadTimeout:   m.set.loadTimeout,
		Results:       g.results,
		Runs:          g.proven > 0 || len(g.late) > 0 && !m.loads.areSignaled(),
		RunsElsewhere: m.history.AwaitsComparison() && m.runsElsewhere(),
		Others:        m.view.Peers(),
	}

	if p := m.view.Plan(); p != nil {
		f.Ledger = p.Ledger
	}
	if m.loads.areSignaled() {
		f.Slow = make(map[int]time.Duration)
		for index, p := range g.late {
			f.Slow[index] = f.Now.Sub(p.started)
		}
	}
	return f
}

// runsElsewhere reports whether a shard that has failed here has lasted longer on a good worker.
func (m *localMember) runsElsewhere() bool {
	compared, proof := m.history.Comparison()
	holders := make(map[int]*state.Slot)
	m.replica.View(func(machine *state.Machine) {
		for _, index := range compared {
			if holder := head(machine, statepb.QueueName_LOCK, m.set.lock(index)); holder != nil {
				holders[index] = holder
			}
		}
	})

	now := record.Instant(m.set.manager.agreedTime())
	for index, holder := range holders {
		s := rules.FactsOf(record.DecodeOwner(holder), m.loads.areSignaled())
		if s.Loaded && now.Since(s.Since) >= proof && m.view.IsGoodPeerFor(record.WorkerOf(holder), index) {
			return true
		}
	}
	return false
}
