package shard

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/phrase"
	"github.com/kith-go/kith/internal/raft/state"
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

	// maxCauses is how many workers the cause of a plan names.
	maxCauses = 4
)

// nextPlan returns the plan that should be in the slot now, and whether it stays so until the
// members change. It returns the current plan as long as that has the right workers, and nothing
// has changed about them.
func (m *localMember) nextPlan() (p *plan, settled bool) {
	planned := m.plan.workerIDs()
	workers, complete := m.eligible(planned)

	all := m.candidates(workers)
	kept := slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return !planned[c.id] })
	first := slices.IndexFunc(workers, func(w member) bool { return !planned[w.id] })
	joins := first >= 0 && m.overdue(workers[first].seen.Add(settleTime), late.RoundTrip)
	pause := replanPause + time.Duration(m.set.count)*replanPausePerShard

	changed := true
	switch {
	case len(workers) == 0:
		return m.plan, true
	case len(kept) == 0 && m.awaitsWorkers(workers):
		return m.plan, false
	case joins || len(kept) < len(planned): // or a worker has gone
	case slices.EqualFunc(kept, m.planner.basis, candidate.equal):
		if changed = false; !m.ledgerIsDue() {
			return m.plan, complete && first < 0
		}
	case !m.due(m.planner.made.Add(pause)):
		return m.plan, false
	}

	c, err := m.set.read()
	if err != nil || !slices.EqualFunc(c.workers, m.members, func(s *state.Slot, w member) bool { return s.Token == w.id }) {
		return m.plan, false // the session ends, or a signal follows
	}

	before := m.lastPlan()
	verdict := m.review(m.setFacts(c, before))
	m.planner.made = time.Now()
	if !changed && reflect.DeepEqual(verdict, m.planner.verdict) {
		return m.plan, complete && first < 0
	}

	spread := m.set.count < 2*len(all) && m.set.manager.runningSets() >= manySets
	p = makePlan(m.set.name, c, placement{workers: all, verdict: verdict, spread: spread}, before)
	for _, smaller := range []ledger{{p.Ledger.openDeaths(), p.Ledger.Troubles}, {}} { // owners matter most
		if p.Ledger.isEmpty() || uint64(len(encodeWorker(m.record(), p))) <= c.valueBytes {
			break
		}
		p.Ledger = smaller
	}

	m.planner.basis, m.planner.verdict, m.planner.blocked = all, verdict, describeUnplaced(p)
	if p.isLike(m.plan) {
		p = m.plan
	}
	return p, complete
}

// ledgerIsDue reports whether the planner should look at the shards in the ledger again. No signal
// tells it that one runs well.
func (m *localMember) ledgerIsDue() bool {
	v := m.planner.verdict
	if v.suspects != nil || v.ledger.Troubles != nil {
		return m.due(m.planner.made.Add(reviewInterval + 5*time.Duration(m.set.count)*replanPausePerShard))
	}
	if v.ledger.openDeaths() != nil {
		return m.due(m.planner.made.Add(deathReview))
	}
	return v.ledger.Deaths != nil && m.due(m.planner.made.Add(memory)) // closed deaths only expire
}

// eligible returns the members that a plan should have now, and whether no others wait for that.
func (m *localMember) eligible(planned map[uint64]bool) (workers []member, complete bool) {
	var all []member
	for _, w := range m.members {
		if !m.wantsShards(w) || w.id == m.id && m.isLeaving() {
			continue
		}

		all = append(all, w)
		if planned[w.id] || m.due(w.seen.Add(m.flaps.delay(w.Node, w.seen))) {
			workers = append(workers, w)
		}
	}

	if !slices.ContainsFunc(workers, func(w member) bool { return m.standingOf(w) == good }) {
		return all, true // a node that flaps is better than none
	}
	return workers, len(workers) == len(all)
}

// awaitsWorkers reports whether a set that starts has fewer workers than MinWorkers asks for.
func (m *localMember) awaitsWorkers(workers []member) bool {
	wanted, present := 0, len(workers)
	for _, w := range workers {
		wanted = max(wanted, w.Min)
	}

	if last := m.lastPlan(); last != nil {
		wanted = min(wanted, len(last.workerIDs()))
	}
	if slices.ContainsFunc(workers, func(w member) bool { return w.Resumes && m.overdue(w.seen.Add(resumeTime), late.Commit) }) {
		wanted = 0
	}

	m.planner.blocked = ""
	if present < wanted {
		m.planner.blocked = fmt.Sprintf("the set starts with %s and has %d: start more, or lower MinWorkers (--min-workers)",
			phrase.Count(wanted, "worker"), present)
	}
	return present < wanted
}

func (m *localMember) candidates(workers []member) (all []candidate) {
	for _, w := range workers {
		c := candidate{
			id:       w.id,
			run:      w.Run,
			node:     w.Node,
			zone:     m.set.manager.zoneOf(w.Node),
			weight:   w.Weight,
			limit:    w.Max,
			standing: m.standingOf(w),
			lends:    m.drained[w.Node],
			failed:   w.Failed,
			slow:     w.Slow,
			took:     w.Took,
		}
		if c.standing == failing {
			c.trial, c.blamed = w.Trial, slices.Clone(w.Blamed).union(w.Failed) // release 0.6.0 reports only Failed
		}
		all = append(all, c)
	}
	return all
}

// makePlan returns a plan that starts from the locks as they are. input has the workers, the verdict
// and spread. before may be nil.
func makePlan(set string, c content, input placement, before *plan) *plan {
	workers := input.workers
	input.takers, input.tries = takers(set, workers), before.trials(workers)
	input.holders, input.current = locate(c, input, before)
	next := input.place()

	p := &plan{Revision: c.revision, Time: c.time, Owners: next.owners, Successors: next.successors}
	p.Ledger, p.Apart = input.verdict.ledger, input.verdict.apart()
	for i, w := range workers {
		entry := planWorker{ID: w.id, Node: w.node, Standing: w.standing, Run: w.run, Suspected: before.worker(w.id).Suspected}
		if input.tries[i] != none {
			entry.Trial, entry.Tries = w.trial, input.tries[i]
		}
		p.Workers = append(p.Workers, entry)
	}

	if slices.Contains(p.Owners, none) {
		p.Workers = append(p.Workers, planWorker{})
	}
	for i, owner := range p.Owners {
		if owner == none {
			p.Owners[i] = len(workers)
		}

		was, _ := before.of(i)
		if now, _ := p.of(i); now != was {
			p.Moves++
			if now != 0 && p.Apart.has(i) {
				p.Workers[owner].Suspected = instant(c.time)
			}
		}
	}

	p.Cause = describeChange(before, p)
	return p
}

// locate returns the fields holders and current of a placement.
func locate(c content, p placement, before *plan) (holders []int, current assignment) {
	indexOf, takerIndexOf := make(map[uint64]int), make(map[uint64]int)
	for i, w := range p.workers {
		indexOf[w.id] = i
	}
	for _, i := range p.takers {
		takerIndexOf[p.workers[i].id] = i
	}

	holders, current = slices.Repeat([]int{none}, len(c.locks)), unassigned(len(c.locks))
	var ids []uint64
	for i, slots := range c.locks {
		owner, successor := before.of(i)

		// The first of the workers in the queue has the shard, or is about to get it. One on which
		// it has failed may only not have left yet.
		ids = ids[:0]
		for position, slot := range slots {
			if w, ok := indexOf[workerOf(slot)]; ok && !p.workers[w].failed.has(i) {
				ids = append(ids, p.workers[w].id)
				// A failing worker does not keep a shard that has only just reached it.
				if _, takes := takerIndexOf[workerOf(slot)]; position == 0 && (takes || p.workers[w].standing != failing || len(slot.Data) > 0) {
					holders[i] = w
				}
			}
		}
		ids = append(ids, owner, successor)

		// A shard in the ledger stays with its holder, but its move is not called off. The news could
		// come too late, and then plan and shard would keep changing places.
		if w, ok := indexOf[owner]; ok && w != holders[i] && p.verdict.ledger.find(i) != nil {
			if planned := p.workers[w]; planned.standing == good && !planned.failed.has(i) {
				holders[i], ids = none, slices.Insert(ids, 0, owner)
			}
		}
		current.owners[i] = firstWorker(ids, takerIndexOf, none)

		// A move that has begun should continue.
		ids = slices.Insert(ids, 0, owner)
		current.successors[i] = firstWorker(ids, takerIndexOf, current.owners[i])
	}
	return holders, current
}

// trials returns for each worker the shard of the trial that it is still in, or none. p may be nil.
func (p *plan) trials(workers []candidate) []int {
	tries := slices.Repeat([]int{none}, len(workers))
	for i, c := range workers {
		if w := p.worker(c.id); c.trial > 0 && w.Trial == c.trial && w.Tries >= 0 && w.Tries < len(p.Owners) {
			tries[i] = w.Tries
		}
	}
	return tries
}

// worker returns the entry of a worker, zero if there is none. p may be nil.
func (p *plan) worker(id uint64) planWorker {
	if p != nil {
		if i := slices.IndexFunc(p.Workers, func(w planWorker) bool { return w.ID == id }); i >= 0 {
			return p.Workers[i]
		}
	}
	return planWorker{}
}

// isLike reports whether other, which may be nil, asks the same of the same workers.
func (p *plan) isLike(other *plan) bool {
	return other != nil && slices.Equal(p.Workers, other.Workers) &&
		slices.Equal(p.Owners, other.Owners) && slices.Equal(p.Successors, other.Successors) &&
		slices.Equal(p.Apart, other.Apart) && reflect.DeepEqual(p.Ledger, other.Ledger)
}

// describeUnplaced says why a plan gives shards no owner, "" if all have one or are in quarantine.
func describeUnplaced(p *plan) string {
	unplaced, suspects := 0, 0
	for i := range p.Owners {
		if owner, _ := p.of(i); owner == 0 && !p.Ledger.isQuarantined(i) {
			unplaced++
			suspects += oneIf(p.Apart.has(i))
		}
	}

	switch unplaced {
	case 0:
		return ""
	case suspects:
		return "workers keep dying, so their shards start in turns to find the one that kills them"
	}

	remedy := "start more workers, or raise MaxShards (--max-shards)"
	if slices.ContainsFunc(p.Workers, func(w planWorker) bool { return w.Standing == drained }) {
		remedy = "start more workers, or use `kith shards undrain`"
	}
	return fmt.Sprintf("no worker has room for %s: %s", phrase.Count(unplaced, "shard"), remedy)
}

// firstWorker returns the index of the first candidate that has one other than except, or none.
func firstWorker(candidates []uint64, indexOf map[uint64]int, except int) int {
	for _, id := range candidates {
		if i, ok := indexOf[id]; ok && i != except {
			return i
		}
	}
	return none
}

// describeChange names the workers that only one of two plans has, or that they treat differently.
func describeChange(before, now *plan) string {
	var causes []string
	compare := func(p, other *plan, text string) {
		if p == nil {
			return
		}

		ids := other.workerIDs()
		for _, w := range p.Workers {
			if w.ID != 0 && !ids[w.ID] {
				causes = append(causes, w.Node+text)
			}
		}
	}

	compare(before, now, " is gone")
	compare(now, before, " has joined")
	causes = append(causes, describeStandings(before, now)...)
	for _, t := range now.Ledger.Troubles {
		was, _ := before.of(t.Index)
		if owner, _ := now.of(t.Index); t.isQuarantined() && owner != was {
			causes = append(causes, fmt.Sprintf("shard %d is in quarantine", t.Index))
		}
	}
	if len(causes) > maxCauses {
		causes = append(causes[:maxCauses], "and others")
	}
	return strings.Join(causes, ", ")
}

// describeStandings names the workers that two plans treat differently. before may be nil.
func describeStandings(before, now *plan) (causes []string) {
	if before == nil {
		return nil
	}

	former := make(map[uint64]planWorker)
	for _, w := range before.Workers {
		former[w.ID] = w
	}

	for _, w := range now.Workers {
		switch was, ok := former[w.ID]; {
		case !ok || was.Standing == w.Standing && was.Trial == w.Trial:
		case w.Trial > 0:
			causes = append(causes, w.Node+" is tried again")
		case w.Standing == good:
			causes = append(causes, fmt.Sprintf("%s is no longer %s", w.Node, was.Standing))
		default:
			causes = append(causes, fmt.Sprintf("%s is %s", w.Node, w.Standing))
		}
	}
	return causes
}
