package shard

import (
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/raft/queue"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

const (
	// reviewInterval is how often the rules are applied to facts that change without a signal.
	reviewInterval = time.Second

	// maxErrorBytes limits an error in a record.
	maxErrorBytes = 600
)

// progress is the state of a localMember that follows its shards from their start until they run
// well or fail. It collects the facts for judge.
type progress struct {
	loading, proving []attempt // oldest first

	active, proven int           // its shards that have not failed, and those that run well
	late           map[int]*part // shards whose load is slow
	handles        bool          // a function has called Handle
	slowest        time.Duration // that a shard has taken to load

	results  []result // that judge has not seen
	verdict  workerVerdict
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
	r := result{index: p.index, began: p.since, loading: time.Since(p.started), err: describeFailure(p.index, err)}
	switch {
	case !p.loaded.IsZero():
		r.loading, r.served = p.loaded.Sub(p.started), max(time.Since(p.loaded), 1)
	case p.shard.hasHandler(): // it has loaded and failed since the last look
		r.served = 1
	default:
		m.failLoad(p)
		if g.late[p.index] != nil && !m.finishesLoads() {
			r.loading, r.served = 0, r.loading
		}
	}

	m.endProgress(p)
	p.failed = true
	m.server.failures.Add(1)
	m.log.Error("the function of a shard has failed", "shard", p.index, "error", err)

	if handedOver := p.asked && !p.loaded.IsZero(); !handedOver { // an error of its last write does not stop others
		r.hung = errors.Is(err, ErrLoadTimeout)
		r.alone = g.active == 0 || r.hung && g.proven == 0
		g.results = append(g.results, r)
	}
	if r.hung && r.alone {
		m.probation.pending = true
	}
}

func failurePrefix(index int) string { return fmt.Sprintf("shard %d: ", index) }

// describeFailure returns an error as one line for a record. A long one loses its middle, because
// the remedy comes last.
func describeFailure(index int, err error) string {
	text := strings.TrimPrefix(err.Error(), "shard: ")
	text, _, _ = strings.Cut(text, "\ngoroutine ") // the log has the stack
	text = strings.ReplaceAll(strings.TrimSpace(text), "\n", "; ")
	if len(text) > maxErrorBytes {
		text = text[:maxErrorBytes/2] + " … " + text[len(text)-maxErrorBytes/2:]
	}
	return failurePrefix(index) + strings.ToValidUTF8(text, "")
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
func (m *localMember) anyOther(match func(member) bool) bool {
	return slices.ContainsFunc(m.members, func(w member) bool { return w.id != m.id && m.wantsShards(w) && match(w) })
}

// checkProgress acts on the shards whose time to load or to prove themselves is over, and applies
// the rules if that is due.
func (m *localMember) checkProgress() {
	g := &m.progress
	for ; len(g.proving) > 0; g.proving = g.proving[1:] {
		if a := g.proving[0]; a.isCurrent() {
			if !m.due(a.since.Add(m.history.proof())) {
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
		m.review(nil)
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
	g.results = append(g.results, result{index: p.index, loading: p.loaded.Sub(p.started)})
}

// markLate reports a slow load. The data in the shard's slot also ends its move.
func (m *localMember) markLate(p *part) {
	g := &m.progress
	g.late[p.index] = p
	g.invalidate()

	if !m.finishesLoads() { // it may give no other sign that it runs well
		g.results = append(g.results, result{index: p.index, loading: maxDrainTimeout})
	}
	if m.set.maxLoads == 0 {
		m.endTurn(p)
	}

	if len(g.late) == 1 {
		m.log.Warn("a shard is still loading: its function has not called Handle or Draining", "shard", p.index, "after", m.set.slowAfter())
	}
	if !p.draining {
		m.annotate(p, ownerRecord{Since: p.since, Loading: true})
	}
}

func (m *localMember) needsReview() bool {
	g := &m.progress
	polls := g.verdict.report.Slow != nil || m.history.awaitsComparison()
	return g.reviewed.IsZero() || len(g.results) > 0 ||
		!g.verdict.changes.IsZero() && m.due(g.verdict.changes) ||
		polls && m.due(g.reviewed.Add(reviewInterval))
}

// review applies the rules, acts on the verdict on this worker, and returns that on the shards. set
// may be nil.
func (m *localMember) review(set *setFacts) shardVerdict {
	g, f := &m.progress, m.facts(set)
	v := judge(&m.history, f)
	g.results, g.verdict, g.reviewed = nil, v.worker, f.now

	for _, index := range v.worker.cancel {
		g.late[index].shard.cancel(notLoaded(f.slow[index]))
		m.followFailure(g.late[index])
	}

	if v.worker.unready && !m.isDrained() {
		m.unready.Store(new(v.worker.report.Error))
	} else {
		m.unready.Store(nil)
	}
	return v.shards
}

func (m *localMember) facts(set *setFacts) facts {
	g := &m.progress
	f := facts{
		now:           time.Now(),
		client:        m.set.client,
		loadTimeout:   m.set.loadTimeout,
		results:       g.results,
		runs:          g.proven > 0 || len(g.late) > 0 && !m.finishesLoads(),
		runsElsewhere: m.history.awaitsComparison() && m.runsElsewhere(),
		set:           set,
	}

	if m.plan != nil {
		f.ledger = m.plan.Ledger
	}
	if m.finishesLoads() {
		f.slow = make(map[int]time.Duration)
		for index, p := range g.late {
			f.slow[index] = f.now.Sub(p.started)
		}
	}

	for _, w := range m.members {
		if w.id != m.id && m.wantsShards(w) {
			f.others = append(f.others, peer{workerRecord: w.workerRecord, good: m.standingOf(w) == good, planned: m.shares[w.id]})
		}
	}
	return f
}

// runsElsewhere reports whether a shard that has failed here has lasted longer on a good worker.
func (m *localMember) runsElsewhere() bool {
	holders := make(map[int]*state.Slot)
	m.replica.View(func(machine *state.Machine) {
		for index, struck := range m.history.strikes {
			if holder := head(machine, statepb.QueueName_LOCK, m.set.lock(index)); holder != nil && struck.After(m.history.onset) {
				holders[index] = holder
			}
		}
	})

	now, proof := instant(m.set.manager.agreedTime()), m.history.proof()
	if last := m.history.last; last.served > 0 {
		proof += last.loading
	}

	for index, holder := range holders {
		owns := func(w member) bool {
			return w.id == workerOf(holder) && m.standingOf(w) == good && !w.Failed.has(index)
		}
		if s := m.factsOf(holder); s.loaded && now.since(s.since) >= proof && m.anyOther(owns) {
			return true
		}
	}
	return false
}

// factsOf describes the shard that a slot holds.
func (m *localMember) factsOf(holder *state.Slot) shardFacts {
	r := decodeOwner(holder)
	return shardFacts{since: r.Since, loaded: r.Since > 0 && r.Draining == 0 && !(r.Loading && m.finishesLoads())}
}

// loadSeconds rounds a time to load up to a power of two, so that it seldom changes. Workers of
// release 0.5.0 derive their time limit from it. Times that do not affect that are 0.
func loadSeconds(d time.Duration) uint32 {
	if 2*d <= slowLoad {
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
