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
)

// progress is the state of a localMember that follows its shards from their start until they run
// well or fail. The results go to the worker's health.
type progress struct {
	loading, proving []attempt // oldest first

	loaded, proven int           // shards that it has
	silent         int           // likewise
	late           map[int]*part // shards that have been loading for too long
	handles        bool          // a function has called Handle
	slowest        time.Duration // that a shard has taken to load

	report     failureReport // of health
	reportEnd  time.Time     // when it changes by itself; zero for never
	reportOld  bool          // health has changed since
	nextReview time.Time     // of late
}

// attempt is one ownership of a shard, since the beginning of its current phase.
type attempt struct {
	part  *part
	shard *Shard
	since time.Time
}

func (a attempt) isCurrent() bool { return a.part.shard == a.shard && !a.part.failed }

const (
	// lateReview is how often a worker decides whether to give up the shards that load too long.
	lateReview = time.Second

	// A large shard gets largeFactor times the default limit for loading. That doubles with each of
	// its failures on this worker, up to maxDoublings times.
	largeFactor, maxDoublings = 8, 6
)

// followLoading notes that a shard has loaded.
func (m *localMember) followLoading(p *part) {
	if !p.loaded.IsZero() || p.failed || !p.shard.started.Load() || p.shard.ctx.Err() != nil {
		return
	}

	p.loaded = time.Now()
	delete(m.progress.late, p.index)
	m.progress.loaded++
	m.progress.proving = append(m.progress.proving, attempt{p, p.shard, p.loaded})
}

// followFailure notes that a shard has failed, also if its function has not returned yet.
func (m *localMember) followFailure(p *part) {
	err := p.shard.failure()
	if err == nil || p.failed {
		return
	}

	handedOver := p.asked && !p.loaded.IsZero() // an error of its last write does not stop others
	f := failure{hung: errors.Is(err, ErrLoadTimeout)}
	switch {
	case !p.loaded.IsZero():
		f.lasted = max(time.Since(p.loaded), 1)
	case p.shard.hasHandler(): // it has loaded and failed since the last look
		f.lasted = 1
	}

	p.failed = true
	m.endProgress(p)
	m.server.failures.Add(1)
	m.log.Error("the function of a shard has failed", "shard", p.index, "error", err)
	if !handedOver {
		m.recordFailure(p, f, err)
	}
}

func (m *localMember) recordFailure(p *part, f failure, err error) {
	f.index, f.text = p.index, shorten(fmt.Sprintf("shard %d: %s", p.index, strings.TrimPrefix(err.Error(), "shard: ")))
	f.excused, f.alone = m.excused.has(p.index), m.progress.loaded == 0 && (f.hung || m.progress.silent == 0)
	f.spare = m.anyOther(func(w member) bool { return m.standingOf(w) == good })

	m.health.fail(f, time.Now())
	m.progress.reportOld = true
}

// endProgress stops following a shard.
func (m *localMember) endProgress(p *part) {
	if !p.loaded.IsZero() {
		m.progress.loaded--
	}
	if p.proven {
		m.progress.proven--
	}
	if p.silent {
		m.progress.silent--
	}

	delete(m.progress.late, p.index)
	p.loaded, p.proven, p.silent = time.Time{}, false, false
}

// anyOther reports whether another worker that wants shards matches.
func (m *localMember) anyOther(match func(member) bool) bool {
	return slices.ContainsFunc(m.members, func(w member) bool { return w.id != m.id && m.wantsShards(w) && match(w) })
}

// failedElsewhere returns the shards that have failed on other workers that run shards well.
func (m *localMember) failedElsewhere() (failed bitmap) {
	for _, w := range m.members {
		if w.id != m.id && m.wantsShards(w) && w.Serves {
			failed = failed.union(w.Failed)
		}
	}
	return failed
}

// noteLarge notes the shards that have not loaded in time on other workers that run shards well.
// They probably need longer than the rest, and would never load if each worker gave them up.
func (m *localMember) noteLarge() {
	m.large = nil
	for _, w := range m.members {
		if w.id != m.id && w.Serves && w.Hung {
			m.large = m.large.union(w.Failed)
		}
	}

	for _, a := range m.progress.loading { // a shard can arrive before the report
		if a.isCurrent() && m.large.has(a.part.index) {
			a.part.large = true
		}
	}
}

// checkProgress acts on the shards whose time to load or to prove themselves is over.
func (m *localMember) checkProgress() {
	g := &m.progress
	for ; len(g.proving) > 0; g.proving = g.proving[1:] {
		if a := g.proving[0]; a.isCurrent() {
			if !m.due(a.since.Add(m.health.proof())) {
				break
			}
			m.prove(a.part)
		}
	}

	for ; len(g.loading) > 0; g.loading = g.loading[1:] {
		if a := g.loading[0]; a.isCurrent() && a.part.loaded.IsZero() {
			if !m.due(a.since.Add(m.loadLimit)) {
				break
			}
			m.markLate(a.part)
		}
	}

	if len(g.late) > 0 && m.due(g.nextReview) {
		planned := m.plan.ownerIDs()
		for _, p := range g.late {
			m.reviewLate(p, planned)
		}
		g.nextReview = time.Now().Add(lateReview)
		m.due(g.nextReview)
	}
}

// prove notes that a shard runs well.
func (m *localMember) prove(p *part) {
	g := &m.progress
	if p.shard.ctx.Err() != nil {
		return
	}

	p.proven, m.served = true, true
	p.shard.onTrial.Store(false)
	g.proven++
	g.handles = g.handles || p.shard.hasHandler()
	g.slowest = max(g.slowest, p.loaded.Sub(p.started))

	g.reportOld = g.reportOld || g.report.Failing || g.report.Failed.has(p.index)
	m.health.succeed(p.index)
}

// markLate reports a shard that has not loaded in time. The data in its slot also ends its move.
func (m *localMember) markLate(p *part) {
	if m.progress.late == nil {
		m.progress.late = make(map[int]*part)
	}
	m.progress.late[p.index], m.progress.nextReview = p, time.Time{}

	if len(m.progress.late) == 1 {
		m.log.Warn("a shard does not load: its function must call Handle or Draining", "shard", p.index, "timeout", m.loadLimit)
	}
	if !p.draining {
		m.annotate(p, ownerRecord{Since: p.since, Loading: true})
	}
}

// reviewLate gives up a shard that loads too long if another worker is likely to do better. Without
// evidence to the contrary, the function may be one that never calls Handle or Draining, and works.
// planned has the number of shards of each worker.
func (m *localMember) reviewLate(p *part, planned map[uint64]int) {
	patience := largeFactor * m.loadLimit << min(m.health.failed[p.index].times, maxDoublings)
	if p.large && m.set.loadTimeout == 0 && time.Since(p.started) < patience {
		return
	}

	takes := func(w member) bool { return w.Reports && m.standingOf(w) == good && !w.Failed.has(p.index) }
	expected := m.set.loadTimeout > 0 || p.shard.awaited.Load()

	better := m.anyOther(func(w member) bool {
		hasRoom := w.Max == 0 || planned[w.id] < w.Max
		return takes(w) && hasRoom && (w.Serves || expected && planned[w.id] == 0)
	})

	err := fmt.Errorf("%w: its function has not called Handle or Draining within %v", ErrLoadTimeout, m.loadLimit)
	switch {
	case better:
		p.shard.cancel(err)
		m.followFailure(p)
	case expected && !p.struck:
		p.struck = true
		m.recordFailure(p, failure{hung: true, kept: true}, err)
	case !expected && !p.silent && !m.health.last.hung && !m.anyServes():
		p.silent = true // it will give no other sign that it runs well
		m.progress.silent++
		m.progress.reportOld = true
		m.health.succeed(p.index)
	}
}

// anyServes reports whether a shard runs well on any worker.
func (m *localMember) anyServes() bool {
	return m.progress.proven > 0 || m.anyOther(func(w member) bool { return w.Serves })
}

// runsShards reports whether this worker has a shard that runs well, as far as it can tell.
func (m *localMember) runsShards() bool {
	return m.progress.proven > 0 || m.progress.silent > 0 && !m.health.last.hung
}

// loadLimitOf returns the time limit for loading among these workers.
func (s *Set) loadLimitOf(members []member) time.Duration {
	if s.loadTimeout > 0 {
		return s.loadTimeout
	}

	limit := defaultLoadTimeout
	for _, w := range members {
		limit = max(limit, 2*time.Duration(w.Load)*time.Second)
	}
	return limit
}

// loadSeconds rounds a time to load up to a power of two, so that it seldom changes. Times that do
// not affect the default limit are 0.
func loadSeconds(d time.Duration) uint32 {
	if 2*d <= defaultLoadTimeout {
		return 0
	}
	return 1 << bits.Len32(uint32(min(d, maxDrainTimeout)/time.Second))
}

// failures returns the current report of the worker's health.
func (m *localMember) failures() failureReport {
	g := &m.progress
	if g.reportOld || !g.reportEnd.IsZero() && m.due(g.reportEnd) {
		g.report, g.reportEnd = m.health.report(time.Now())
		g.reportOld = false
		if m.health.last.hung && (!g.report.Failing || g.report.Trial > 0) { // see hangsUnnoticed
			m.markParts()
		}
	}

	if !g.reportEnd.IsZero() {
		m.due(g.reportEnd)
	}
	return g.report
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
