package shard

import (
	"cmp"
	"time"
)

const (
	// Without MaxLoads a worker loads defaultLoads shards at a time, and two more for each load in a
	// row that has taken at most fastLoad.
	defaultLoads, fastLoad = 16, 250 * time.Millisecond

	// maxFailedLoad is the longest time after which an error is taken for that of a load, in a set
	// that has not finished any.
	maxFailedLoad = 2 * time.Minute
)

// loads is the state of a localMember that limits how many shards load at a time.
type loads struct {
	turns   int   // parts that count towards the limit
	waiting []int // parts that hold their lock, and wait for a turn
	fast    int   // loads in a row

	// patience is twice the time after which the last load has failed, and 0 once a function has
	// outlasted that. Meanwhile the limit also applies to a set that has not finished any load.
	patience time.Duration
}

// slowAfter returns when a load is reported.
func (s *Set) slowAfter() time.Duration { return cmp.Or(s.loadTimeout, slowLoad) }

// finishesLoads reports whether the functions of the set are known to call Handle or Draining.
func (m *localMember) finishesLoads() bool {
	return m.set.loadTimeout > 0 || m.set.maxLoads > 0 || m.past.loaded.Load()
}

func (m *localMember) mayLoad() bool {
	l := &m.loads
	return l.turns < cmp.Or(m.set.maxLoads, defaultLoads+2*l.fast) || !m.finishesLoads() && l.patience == 0
}

// awaitTurn reports whether a shard must wait before it loads. If so, startWaiting steps it again.
func (m *localMember) awaitTurn(p *part) bool {
	if m.mayLoad() {
		return false
	}

	if !p.waiting {
		p.waiting, m.loads.waiting = true, append(m.loads.waiting, p.index)
	}
	return true
}

func (m *localMember) endTurn(p *part) {
	if p.hasTurn {
		p.hasTurn = false
		m.loads.turns--
	}
}

func (m *localMember) finishLoad(p *part) {
	m.endTurn(p)
	if p.shard.signaled.Load() {
		m.past.loaded.Store(true)
	}

	if time.Since(p.started) <= fastLoad {
		m.loads.fast = min(m.loads.fast+1, MaxCount)
	} else {
		m.loads.fast = 0
	}
}

func (m *localMember) failLoad(p *part) {
	m.endTurn(p)
	m.loads.fast = 0
	if took := time.Since(p.started); took <= maxFailedLoad {
		m.loads.patience = 2 * took
	}
}

// startWaiting starts the shards whose turn has come.
func (m *localMember) startWaiting() {
	l, g := &m.loads, &m.progress
	if l.patience > 0 && len(l.waiting) > 0 {
		outlasted := len(g.loading) > 0 && m.due(g.loading[0].since.Add(l.patience))
		for _, p := range g.late {
			outlasted = outlasted || m.due(p.started.Add(l.patience))
		}
		if outlasted {
			l.patience = 0
		}
	}

	for len(l.waiting) > 0 && m.mayLoad() {
		p := m.parts[l.waiting[0]]
		if l.waiting = l.waiting[1:]; p != nil {
			p.waiting = false
			m.step(p.index)
			m.mailbox.signal() // for checkProgress
		}
	}
}
