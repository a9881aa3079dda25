package shard

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/shard/internal/record"
	"github.com/kith-go/kith/shard/internal/rules"
)

const (
	// Without MaxLoads, loads are limited only while failedLoads different shards have failed to
	// load within failedLoadsFor. Fewer failures suggest a fault in those shards, not in the system
	// that they load from.
	failedLoads, failedLoadsFor = 3, 10 * time.Minute

	// A worker then loads defaultLoads shards at a time, and two more for each load in a row that has
	// taken at most fastLoad.
	defaultLoads, fastLoad = 16, 250 * time.Millisecond

	// In a set that has never finished a load, an error counts as a failed load only if it occurs
	// within maxFailedLoad of the function's start.
	maxFailedLoad = 2 * time.Minute

	// loadHops is the number of network hops that a load may need. It covers a few calls to the
	// cluster, as in the load of a journal.
	loadHops = 3 * late.Commit
)

// loads is the state of a localMember that limits how many shards load at a time.
type loads struct {
	set  *Set
	node *nodeLoads
	past *past

	turns   int   // parts that count towards the limit
	waiting []int // parts that hold their lock, and wait for a turn
	fast    int   // how many loads in a row took at most fastLoad

	// patience is twice the duration of the last failed load. It is reset to 0 once a function has
	// run longer than that. While patience is not 0, the limit also applies to a set that has never
	// finished a load.
	patience time.Duration
}

// nodeLoads is the state of loads that a set's workers on one node share with their server. It
// outlasts sessions, and is safe for concurrent use.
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

// wait notes that a shard waits for a turn, until forget is called. It returns false if another load
// needs the shard; see need.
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

// need lets a waiting shard start without a turn, because another load calls the shard. Otherwise
// the calling loads could hold all turns and deadlock.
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

// slowAfter returns the duration after which a load is reported as slow.
func (s *Set) slowAfter() time.Duration { return cmp.Or(s.loadTimeout, rules.SlowLoad) }

// areSignaled reports whether the functions of the set are known to call Handle or Draining.
func (l *loads) areSignaled() bool {
	return l.set.loadTimeout > 0 || l.set.maxLoads > 0 || l.past.loaded.Load()
}

// learnFrom notes whether the function of any of these workers has called Handle or Draining.
func (l *loads) learnFrom(workers []record.Member) {
	if slices.ContainsFunc(workers, func(w record.Member) bool { return w.Count == l.set.count && (w.Loads || w.Handles) }) {
		l.past.loaded.Store(true)
	}
}

// hasRoom reports whether another shard may load now.
func (l *loads) hasRoom() bool {
	if l.set.maxLoads > 0 {
		return l.turns < l.set.maxLoads
	}

	limited := l.node.haveFailed() && (l.areSignaled() || l.patience > 0)
	return !limited || l.turns < defaultLoads+2*l.fast
}

// awaitTurn reports whether a shard must wait before it loads. If so, startWaiting steps the part
// again later.
func (l *loads) awaitTurn(p *part) bool {
	if a := (address{l.set.count, p.index}); l.hasRoom() || !l.node.wait(a, p.wake) {
		l.node.forget(a)
		return false
	}

	if !p.waiting {
		p.waiting, l.waiting = true, append(l.waiting, p.index)
	}
	return true
}

func (l *loads) endTurn(p *part) {
	if p.hasTurn {
		p.hasTurn = false
		l.turns--
	}
}

func (l *loads) finish(p *part) {
	l.endTurn(p)
	if p.shard.signaled.Load() {
		l.past.loaded.Store(true)
	}

	if time.Since(p.started) <= fastLoad {
		l.fast = min(l.fast+1, MaxCount)
	} else {
		l.fast = 0
	}
}

func (l *loads) fail(p *part) {
	l.endTurn(p)
	l.node.fail(p.index)
	l.fast = 0
	if took := time.Since(p.started); took <= maxFailedLoad {
		l.patience = 2 * took
	}
}

// startWaiting starts the shards whose turn has come.
func (m *localMember) startWaiting() (wake time.Time) {
	l := &m.loads
	if l.patience > 0 && len(l.waiting) > 0 {
		switch began, ok := m.progress.oldestLoad(); {
		case !ok:
		case passed(began.Add(l.patience)):
			l.patience = 0
		default:
			wake = began.Add(l.patience)
		}
	}

	for len(l.waiting) > 0 && l.hasRoom() {
		p := m.parts[l.waiting[0]]
		if l.waiting = l.waiting[1:]; p != nil {
			p.waiting = false
			m.step(p.index)
			m.mailbox.signal() // for checkProgress
		}
	}
	return wake
}
