package shard

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	// Without MaxLoads, loads are limited only while so many shards have failed to load within
	// failedLoadsFor. Fewer suggest a fault of those shards, not of what they load from.
	failedLoads, failedLoadsFor = 3, 10 * time.Minute

	// A worker then loads defaultLoads shards at a time, and two more for each load in a row that has
	// taken at most fastLoad.
	defaultLoads, fastLoad = 16, 250 * time.Millisecond

	// maxFailedLoad is the longest time after which an error is taken for that of a load, in a set
	// that has not finished any.
	maxFailedLoad = 2 * time.Minute

	// loadHops allows for a load that makes a few calls to the cluster, as that of a journal does.
	loadHops = 3 * late.Commit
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

// nodeLoads is what the workers of a set on one node, and their server, know about loads. It outlasts
// sessions, and is safe for concurrent use.
type nodeLoads struct {
	mu      sync.Mutex
	failed  []failedLoad // of different shards, the oldest first
	waiting map[address]waitingLoad
}

type failedLoad struct {
	index int
	at    time.Time
}

type waitingLoad struct {
	wake   func()
	needed bool // another load has called the shard
}

func (n *nodeLoads) fail(index int) {
	n.mu.Lock()
	defer n.mu.Unlock()

	n.failed = slices.DeleteFunc(n.failed, func(f failedLoad) bool { return f.index == index })
	n.failed = append(n.failed, failedLoad{index, time.Now()})
	n.failed = n.failed[max(len(n.failed)-failedLoads, 0):]
}

func (n *nodeLoads) haveFailed() bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	return len(n.failed) == failedLoads && time.Since(n.failed[0].at) < failedLoadsFor
}

// wait notes that a shard waits for a turn, until forget. It returns false if the shard is needed.
func (n *nodeLoads) wait(a address, wake func()) bool {
	n.mu.Lock()
	defer n.mu.Unlock()

	if n.waiting[a].needed {
		return false
	}
	if n.waiting == nil {
		n.waiting = make(map[address]waitingLoad)
	}
	n.waiting[a] = waitingLoad{wake: wake}
	return true
}

func (n *nodeLoads) forget(a address) {
	n.mu.Lock()
	defer n.mu.Unlock()

	delete(n.waiting, a)
}

// need lets a shard that waits start without a turn. The loads that call it may hold all turns.
func (n *nodeLoads) need(a address) {
	n.mu.Lock()
	w, waits := n.waiting[a]
	if waits {
		n.waiting[a] = waitingLoad{w.wake, true}
	}
	n.mu.Unlock()

	if waits {
		w.wake()
	}
}

// slowAfter returns when a load is reported.
func (s *Set) slowAfter() time.Duration { return cmp.Or(s.loadTimeout, rules.SlowLoad) }

// finishesLoads reports whether the functions of the set are known to call Handle or Draining.
func (m *localMember) finishesLoads() bool {
	return m.set.loadTimeout > 0 || m.set.maxLoads > 0 || m.past.loaded.Load()
}

func (m *localMember) mayLoad() bool {
	l := &m.loads
	if m.set.maxLoads > 0 {
		return l.turns < m.set.maxLoads
	}

	limited := m.server.loads.haveFailed() && (m.finishesLoads() || l.patience > 0)
	return !limited || l.turns < defaultLoads+2*l.fast
}

// awaitTurn reports whether a shard must wait before it loads. If so, startWaiting steps it again.
func (m *localMember) awaitTurn(p *part) bool {
	if a := (address{m.set.count, p.index}); m.mayLoad() || !m.server.loads.wait(a, p.wake) {
		m.server.loads.forget(a)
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
	m.server.loads.fail(p.index)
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
