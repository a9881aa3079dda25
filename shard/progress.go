package shard

import (
	"context"
	"errors"
	"math/bits"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

// reviewInterval is how often the rules are applied to facts that change without a signal.
const reviewInterval = time.Second

// progress is the state of a localMember that follows its shards from their start until they run
// well or fail. It collects the facts for judge.
type progress struct {
	loading, proving []attempt // oldest first

	active, proven int           // its shards that have not failed, and those that run well
	late           map[int]*part // shards whose load is slow
	handles        bool          // a function has called Handle
	slowest        time.Duration // that a shard has taken to load

	results  []rules.Result // that judge has not seen
	verdict  rules.WorkerVerdict
	reviewed time.Time // zero if the facts have changed since
}

// attempt is one ownership of a shard, since the beginning of its current phase.
type attempt struct {
	part  *part
	shard *Shard
	since time.Time
}

func (a attempt) isCurrent() bool { return a.part.shard == a.shard && !a.part.failed }

func (g *progress) invalidate() { g.reviewed = time.Time{} }

// followLoading notes that a shard has loaded.
func (m *localMember) followLoading(p *part) {
	if !p.loaded.IsZero() || p.failed || !p.shard.started.Load() || p.shard.ctx.Err() != nil {
		return
	}

	p.loaded = time.Now()
	delete(m.progress.late, p.index)
	m.progress.proving = append(m.progress.proving, attempt{p, p.shard, p.loaded})
	m.finishLoad(p)
	m.endProbation()
}

// followFailure notes that a shard has failed, also if its function has not returned yet.
func (m *localMember) followFailure(p *part) {
	err := p.shard.failure()
	if err == nil || p.failed {
		return
	}

	g := &m.progress
	r := rules.Result{Index: p.index, Began: p.since, Loading: time.Since(p.started), Err: rules.DescribeFailure(p.index, err)}
	switch {
	case !p.loaded.IsZero():
		r.Loading, r.Served = p.loaded.Sub(p.started), max(time.Since(p.loaded), 1)
	case p.shard.hasHandler(): // it has loaded and failed since the last look
		r.Served = 1
	default:
		m.failLoad(p)
		if g.late[p.index] != nil && !m.finishesLoads() {
			r.Loading, r.Served = 0, r.Loading
		}
	}

	m.endProgress(p)
	p.failed = true
	m.server.failures.Add(1)
	m.log.Error("the function of a shard has failed", "shard", p.index, "error", err)

	if handedOver := p.asked && !p.loaded.IsZero(); !handedOver { // an error of its last write does not stop others
		r.Hung = errors.Is(err, ErrLoadTimeout)
		r.Alone = g.active == 0 || r.Hung && g.proven == 0
		g.results = append(g.results, r)
	}
	if r.Hung && r.Alone {
		m.probation.pending = true
	}
}

// endProgress stops following a shard.
func (m *localMember) endProgress(p *part) {
	if !p.failed {
		m.progress.active--
	}
	if p.proven {
		m.progress.proven--
	}

	p.proven = false
	m.progress.invalidate()
}

// anyOther reports whether another worker that wants shards matches.
func (m *localMember) anyOther(match func(record.Member) bool) bool {
	return slices.ContainsFunc(m.members, func(w record.Member) bool { return w.ID != m.id && m.wantsShards(w) && match(w) })
}

// checkProgress acts on the shards whose time to load or to prove themselves is over, and applies
// the rules if that is due.
func (m *localMember) checkProgress() {
	g := &m.progress
	for ; len(g.proving) > 0; g.proving = g.proving[1:] {
		if a := g.proving[0]; a.isCurrent() {
			if !m.due(a.since.Add(m.history.Proof())) {
				break
			}
			m.prove(a.part)
		}
	}

	for ; len(g.loading) > 0; g.loading = g.loading[1:] {
		if a := g.loading[0]; a.isCurrent() && a.part.loaded.IsZero() {
			if !m.overdue(a.since.Add(m.set.slowAfter()), loadHops) {
				break
			}
			m.markLate(a.part)
		}
	}

	for m.needsReview() {
		m.review()
	}
}

// prove notes that a shard runs well.
func (m *localMember) prove(p *part) {
	g := &m.progress
	if p.shard.ctx.Err() != nil {
		return
	}

	p.proven = true
	p.shard.onTrial.Store(false)
	g.proven++
	g.handles = g.handles || p.shard.hasHandler()
	g.slowest = max(g.slowest, p.loaded.Sub(p.started))
	g.results = append(g.results, rules.Result{Index: p.index, Loading: p.loaded.Sub(p.started)})
}

// markLate reports a slow load. The data in the shard's slot also ends its move.
func (m *localMember) markLate(p *part) {
	g := &m.progress
	g.late[p.index] = p
	g.invalidate()

	if !m.finishesLoads() { // it may give no other sign that it runs well
		g.results = append(g.results, rules.Result{Index: p.index, Loading: maxDrainTimeout})
	}
	if m.set.maxLoads == 0 {
		m.endTurn(p)
	}

	if len(g.late) == 1 {
		m.log.Warn("a shard is still loading: its function has not called Handle or Draining", "shard", p.index, "after", m.set.slowAfter())
	}
	if !p.draining {
		m.annotate(p, record.Owner{Since: p.since, Loading: true})
	}
}

func (m *localMember) needsReview() bool {
	g := &m.progress
	polls := g.verdict.Report.Slow != nil || m.history.AwaitsComparison()
	return g.reviewed.IsZero() || len(g.results) > 0 ||
		!g.verdict.Changes.IsZero() && m.due(g.verdict.Changes) ||
		polls && m.due(g.reviewed.Add(reviewInterval))
}

// review applies the rules to this worker, and acts on the verdict.
func (m *localMember) review() {
	g, f := &m.progress, m.facts()
	v := m.history.Judge(f)
	g.results, g.verdict, g.reviewed = nil, v, f.Now

	for _, index := range v.Cancel {
		g.late[index].shard.cancel(rules.NotLoaded(f.Slow[index]))
		m.followFailure(g.late[index])
	}

	if v.Unready && !m.isDrained() {
		m.unready.Store(new(v.Report.Error))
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
		Runs:          g.proven > 0 || len(g.late) > 0 && !m.finishesLoads(),
		RunsElsewhere: m.history.AwaitsComparison() && m.runsElsewhere(),
	}

	if m.plan != nil {
		f.Ledger = m.plan.Ledger
	}
	if m.finishesLoads() {
		f.Slow = make(map[int]time.Duration)
		for index, p := range g.late {
			f.Slow[index] = f.Now.Sub(p.started)
		}
	}

	for _, w := range m.members {
		if w.ID != m.id && m.wantsShards(w) {
			f.Others = append(f.Others, rules.Peer{Worker: w.Worker, Good: m.standingOf(w) == record.Good, Planned: m.shares[w.ID]})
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
		owns := func(w record.Member) bool {
			return w.ID == record.WorkerOf(holder) && m.standingOf(w) == record.Good && !w.Failed.Has(index)
		}
		if s := m.factsOf(holder); s.Loaded && now.Since(s.Since) >= proof && m.anyOther(owns) {
			return true
		}
	}
	return false
}

// factsOf describes the shard that a slot holds.
func (m *localMember) factsOf(holder *state.Slot) rules.ShardFacts {
	r := record.DecodeOwner(holder)
	return rules.ShardFacts{Since: r.Since, Loaded: r.Since > 0 && r.Draining == 0 && !(r.Loading && m.finishesLoads())}
}

// loadSeconds rounds a time to load up to a power of two, so that it seldom changes. Workers of
// release 0.5.0 derive their time limit from it. Times that do not affect that are 0.
func loadSeconds(d time.Duration) uint32 {
	if 2*d <= rules.SlowLoad {
		return 0
	}
	return 1 << bits.Len32(uint32(min(d, maxDrainTimeout)/time.Second))
}

// failure returns why the shard has failed, nil if it has not. A shard has also failed if its
// context has ended while its lock was held, other than by draining.
func (s *Shard) failure() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}

	cause := context.Cause(s.ctx)
	if cause == queue.ErrLeft || cause == ErrDrainTimeout || s.slot.Context().Err() != nil {
		return nil
	}
	return cause
}
