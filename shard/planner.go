package shard

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/shard/internal/plan"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	// settleTime is how long the planner waits after a worker has joined, so that workers that start
	// together cause one rebalance.
	settleTime = 300 * time.Millisecond

	// The least time between two plans for the same workers, and for each shard on top.
	replanPause, replanPausePerShard = 50 * time.Millisecond, 30 * time.Microsecond

	// resumeTime is how long a set that was interrupted waits for its MinWorkers.
	resumeTime = 5 * time.Second

	// deathReview is how often the planner looks at the shards of workers that have died.
	deathReview = 10 * time.Second

	// manySets is how many sets a node must run for its small ones to be spread, even by moves.
	manySets = 4
)

// nextPlan returns the plan that should be in the slot now, and whether it stays so until the
// members change. It returns the current plan as long as that has the right workers, and nothing
// has changed about them.
func (m *localMember) nextPlan() (p *record.Plan, settled bool) {
	planned := m.plan.WorkerIDs()
	workers, complete := m.eligible(planned)

	all := m.candidates(workers)
	kept := slices.DeleteFunc(slices.Clone(all), func(c plan.Candidate) bool { return !planned[c.ID] })
	first := slices.IndexFunc(workers, func(w record.Member) bool { return !planned[w.ID] })
	joins := first >= 0 && m.overdue(workers[first].Seen.Add(settleTime), late.RoundTrip)
	pause := replanPause + time.Duration(m.set.count)*replanPausePerShard

	changed := true
	switch {
	case len(workers) == 0:
		return m.plan, true
	case len(kept) == 0 && m.awaitsWorkers(workers):
		return m.plan, false
	case joins || len(kept) < len(planned): // or a worker has gone
	case slices.EqualFunc(kept, m.planner.basis, plan.Candidate.Equal):
		if changed = false; !m.ledgerIsDue() {
			return m.plan, complete && first < 0
		}
	case !m.due(m.planner.made.Add(pause)):
		return m.plan, false
	}

	c, err := m.set.read()
	if err != nil || !slices.EqualFunc(c.Workers, m.members, func(s *state.Slot, w record.Member) bool { return s.Token == w.ID }) {
		return m.plan, false // the session ends, or a signal follows
	}

	before := m.lastPlan()
	set := m.setFacts(c, before)
	m.review()
	verdict := rules.JudgeShards(*set)
	m.planner.made = time.Now()
	if !changed && reflect.DeepEqual(verdict, m.planner.verdict) {
		return m.plan, complete && first < 0
	}

	spread := m.set.count < 2*len(all) && m.set.manager.runningSets() >= manySets
	p = plan.MakePlan(m.set.name, c, plan.Placement{Workers: all, Verdict: verdict, Spread: spread}, before)
	for _, smaller := range []record.Ledger{{Deaths: p.Ledger.OpenDeaths(), Troubles: p.Ledger.Troubles}, {}} { // owners matter most
		if p.Ledger.IsEmpty() || uint64(len(record.EncodeWorker(m.record(), p))) <= c.ValueBytes {
			break
		}
		p.Ledger = smaller
	}

	m.planner.basis, m.planner.verdict, m.planner.blocked = all, verdict, plan.DescribeUnplaced(p)
	if p.IsLike(m.plan) {
		p = m.plan
	}
	return p, complete
}

// ledgerIsDue reports whether the planner should look at the shards in the ledger again. No signal
// tells it that one runs well.
func (m *localMember) ledgerIsDue() bool {
	v := m.planner.verdict
	if v.Suspects != nil || v.Ledger.Troubles != nil {
		return m.due(m.planner.made.Add(reviewInterval + 5*time.Duration(m.set.count)*replanPausePerShard))
	}
	if v.Ledger.OpenDeaths() != nil {
		return m.due(m.planner.made.Add(deathReview))
	}
	return v.Ledger.Deaths != nil && m.due(m.planner.made.Add(rules.Memory)) // closed deaths only expire
}

// eligible returns the members that a plan should have now, and whether no others wait for that.
func (m *localMember) eligible(planned map[uint64]bool) (workers []record.Member, complete bool) {
	var all []record.Member
	for _, w := range m.members {
		if !m.wantsShards(w) || w.ID == m.id && m.isLeaving() {
			continue
		}

		all = append(all, w)
		if planned[w.ID] || m.due(w.Seen.Add(m.flaps.Delay(w.Node, w.Seen))) {
			workers = append(workers, w)
		}
	}

	if !slices.ContainsFunc(workers, func(w record.Member) bool { return m.standingOf(w) == record.Good }) {
		return all, true // a node that flaps is better than none
	}
	return workers, len(workers) == len(all)
}

// awaitsWorkers reports whether a set that starts has fewer workers than MinWorkers asks for.
func (m *localMember) awaitsWorkers(workers []record.Member) bool {
	wanted, present := 0, len(workers)
	for _, w := range workers {
		wanted = max(wanted, w.Min)
	}

	if last := m.lastPlan(); last != nil {
		wanted = min(wanted, len(last.WorkerIDs()))
	}
	if slices.ContainsFunc(workers, func(w record.Member) bool { return w.Resumes && m.overdue(w.Seen.Add(resumeTime), late.Commit) }) {
		wanted = 0
	}

	m.planner.blocked = ""
	if present < wanted {
		m.planner.blocked = fmt.Sprintf("the set starts with %s and has %d: start more, or lower MinWorkers (--min-workers)",
			phrase.Count(wanted, "worker"), present)
	}
	return present < wanted
}

func (m *localMember) candidates(workers []record.Member) (all []plan.Candidate) {
	for _, w := range workers {
		c := plan.Candidate{
			ID:       w.ID,
			Run:      w.Run,
			Node:     w.Node,
			Zone:     m.set.manager.zoneOf(w.Node),
			Weight:   w.Weight,
			Limit:    w.Max,
			Standing: m.standingOf(w),
			Lends:    m.drained[w.Node],
			Failed:   w.Failed,
			Slow:     w.Slow,
			Took:     w.Took,
		}
		if c.Standing == record.Failing {
			c.Trial, c.Blamed = w.Trial, slices.Clone(w.Blamed).Union(w.Failed) // release 0.6.0 reports only Failed
		}
		all = append(all, c)
	}
	return all
}
