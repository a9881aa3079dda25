package membership

import (
	"cmp"
	"container/heap"
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// SeedPeer is a node that should exist and its address.
type SeedPeer struct {
	// Name is the peer's name.
	Name string
	// Addr is "host:port" of its control port. A host name is resolved at each attempt.
	Addr string
}

// SeedPeerState is the state of the search for a seed peer.
type SeedPeerState struct {
	SeedPeer
	// Attempts counts the failures since the last success. LastTry and LastError describe the last
	// attempt, NextTry the next one. All are zero while the peer is a member, except shortly after its
	// restart.
	Attempts  int
	LastTry   time.Time
	LastError error
	NextTry   time.Time
}

const (
	minRetry     = 250 * time.Millisecond
	maxRetry     = 15 * time.Second
	pendingRetry = time.Second
	maxDials     = 16

	// With more than sharedSearch members, a node dials one seed peer per dialSpacing at most, and so
	// does an observer. All members search, and gossip spreads what one of them finds.
	sharedSearch = 8
	dialSpacing  = time.Second
)

// retryAfter returns the delay after the n-th failure in a row, n from 1: doubling from 250 ms to 15
// s, minus a random part of up to a quarter, so that nodes do not redial at the same time.
func retryAfter(n int, err error) time.Duration {
	if errors.Is(err, ErrNamePending) || errors.Is(err, ErrLeaving) {
		return pendingRetry
	}
	d := retry.Backoff{Min: minRetry, Max: maxRetry}.After(n)
	return d - time.Duration(rand.Int64N(int64(d/4)))
}

// seedPeers holds the seed peers and when to dial each again. The cost of a failed attempt does not
// depend on the number of peers; only a review visits them all.
type seedPeers struct {
	changed chan struct{} // capacity 1: a review is due

	mu       sync.Mutex // guards the fields below
	entries  map[string]*seedEntry
	reviewed bool      // waiting and untried are up to date
	waiting  seedQueue // the entries that are neither met nor being dialled
	untried  int
}

type seedEntry struct {
	SeedPeerState
	dialling  bool
	tried     bool // an attempt has ended
	restarted bool // dial the peer even if gossip sees it alive
}

// seedQueue is a heap of entries, by NextTry.
type seedQueue []*seedEntry

func (q seedQueue) Len() int           { return len(q) }
func (q seedQueue) Less(i, j int) bool { return q[i].NextTry.Before(q[j].NextTry) }
func (q seedQueue) Swap(i, j int)      { q[i], q[j] = q[j], q[i] }
func (q *seedQueue) Push(e any)        { *q = append(*q, e.(*seedEntry)) }

func (q *seedQueue) Pop() any {
	last := (*q)[len(*q)-1]
	*q = (*q)[:len(*q)-1]
	return last
}

func newSeedPeers() *seedPeers {
	return &seedPeers{entries: make(map[string]*seedEntry), changed: make(chan struct{}, 1)}
}

// set replaces the seed peers. New peers, and peers with a new address, are due at once.
func (s *seedPeers) set(peers []SeedPeer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]*seedEntry, len(peers))
	for _, peer := range peers {
		if old := s.entries[peer.Name]; old != nil && old.SeedPeer == peer {
			next[peer.Name] = old
			continue
		}
		next[peer.Name] = &seedEntry{SeedPeer: peer}
	}
	s.entries = next
	s.reviewLocked()
}

// review makes the next call of due check for each peer whether it is met.
func (s *seedPeers) review() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reviewLocked()
}

func (s *seedPeers) reviewLocked() {
	s.reviewed = false
	wakeup.Signal(s.changed)
}

// postpone delays the next attempt to reach a peer that left and may still be closing.
func (s *seedPeers) postpone(name string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[name]; e != nil {
		e.NextTry = now.Add(pendingRetry)
		s.reviewLocked()
	}
}

// noteRestart schedules a dial to a peer that has restarted while gossip lists its earlier start.
// Gossip alone is slow to correct that: the peer may not know this node, and memberlist ignores an
// announcement that has the same counter as the earlier start.
func (s *seedPeers) noteRestart(name string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.entries[name]; e != nil && !e.restarted {
		// Usually gossip is faster. The random part keeps many observers from dialling at once.
		e.restarted, e.NextTry = true, now.Add(pendingRetry+rand.N(pendingRetry))
		s.reviewLocked()
	}
}

// states returns copies sorted by name.
func (s *seedPeers) states() []SeedPeerState {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]SeedPeerState, 0, len(s.entries))
	for _, e := range s.entries {
		all = append(all, e.SeedPeerState)
	}
	slices.SortFunc(all, func(a, b SeedPeerState) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// names returns the set of the seed peers' names.
func (s *seedPeers) names() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	names := make(map[string]bool, len(s.entries))
	for name := range s.entries {
		names[name] = true
	}
	return names
}

// due returns at most n peers to dial now, and marks them as being dialled. It also returns when the
// next peer will be due. That time is zero if no peer waits, or if a peer is already due but exceeds
// the limit n.
func (s *seedPeers) due(now time.Time, met func(name string) bool, n int) (ready []SeedPeer, next time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.reviewed {
		s.rebuildLocked(met)
	}

	for len(s.waiting) > 0 {
		e := s.waiting[0]
		switch {
		case met(e.Name) && !e.restarted:
			s.reviewLocked()
		case now.Before(e.NextTry):
			return ready, e.NextTry
		case len(ready) == n:
			return ready, time.Time{}
		default:
			e.dialling = true
			ready = append(ready, e.SeedPeer)
		}
		heap.Pop(&s.waiting)
	}
	return ready, time.Time{}
}

// rebuildLocked resets the state of the peers that are met, and queues the others.
func (s *seedPeers) rebuildLocked(met func(name string) bool) {
	s.reviewed, s.waiting, s.untried = true, nil, 0
	for name, e := range s.entries { // in random order, so that not all nodes dial the same one first
		switch {
		case e.dialling:
		case met(name) && !e.restarted:
			e.SeedPeerState, e.tried = SeedPeerState{SeedPeer: e.SeedPeer}, true
		default:
			s.waiting = append(s.waiting, e)
		}
		if !e.tried {
			s.untried++
		}
	}
	heap.Init(&s.waiting)
}

// allTried reports whether an attempt has ended for each peer. It must follow a call of due.
func (s *seedPeers) allTried() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.untried == 0
}

// record records the result of an attempt and returns the number of failures in a row.
func (s *seedPeers) record(peer SeedPeer, err error, now time.Time) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.entries[peer.Name]
	if e == nil || e.SeedPeer != peer || !e.dialling {
		return 0 // the entry was replaced meanwhile
	}
	if !e.tried {
		s.untried--
	}
	e.dialling, e.tried, e.restarted = false, true, false
	if err == nil {
		// Try again if gossip does not report it as alive soon.
		e.SeedPeerState = SeedPeerState{SeedPeer: peer, NextTry: now.Add(pendingRetry)}
		s.reviewLocked()
		return 0
	}
	e.Attempts++
	e.LastTry, e.LastError = now, err
	e.NextTry = now.Add(retryAfter(e.Attempts, err))
	heap.Push(&s.waiting, e)
	return e.Attempts
}

// dialSeedPeers dials the seed peers that are not alive, not reachable or have restarted, until this
// node leaves or is closed. It closes allTried when each was tried once.
func (g *Gossip) dialSeedPeers(allTried chan<- struct{}) {
	var wg sync.WaitGroup
	defer wg.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	ended := make(chan struct{}, maxDials)
	var lastDial time.Time
	for dials := 0; !g.leaving.Load(); {
		now, slots := time.Now(), maxDials-dials
		shared, allowed := g.self.Observer || g.members.running() > sharedSearch, lastDial.Add(dialSpacing)
		switch {
		case shared && now.Before(allowed):
			slots = 0
		case shared:
			slots = min(slots, 1)
		}

		ready, next := g.seeds.due(now, g.hasMet, slots)
		if shared && now.Before(allowed) {
			next = allowed
		}
		for _, peer := range ready {
			dials, lastDial = dials+1, now
			wg.Go(func() {
				g.dialSeedPeer(peer)
				ended <- struct{}{}
			})
		}
		if allTried != nil && g.seeds.allTried() {
			close(allTried)
			allTried = nil
		}
		var due <-chan time.Time
		if !next.IsZero() {
			timer.Reset(time.Until(next))
			due = timer.C
		}
		select {
		case <-g.ctx.Done():
			return
		case <-g.seeds.changed:
		case <-ended:
			dials--
		case <-due:
		}
	}
}

// hasMet reports whether the seed peer called name is alive and reachable.
func (g *Gossip) hasMet(name string) bool {
	m, _ := g.members.get(name)
	return name == g.self.Name || m.Status == StatusAlive && !m.Unreachable
}

// hasMoved reports whether a member's IP address in the peers list differs from the address at which
// it was met. It is false for a host name, whose last address may belong to another node by now. A
// probe by name would reveal this cluster to that node; the transport tries the address without a
// name (S12).
func hasMoved(m Member, peer SeedPeer) bool {
	listed, err := netip.ParseAddrPort(peer.Addr)
	return err == nil && listed != m.Addr
}

// dialSeedPeer probes a seed peer and joins it.
func (g *Gossip) dialSeedPeer(peer SeedPeer) {
	answer, err := g.transport.Probe(g.ctx, peer.Name, peer.Addr)
	if m, ok := g.members.get(peer.Name); err != nil && ok && hasMoved(m, peer) {
		// The member runs at its former address until it restarts.
		if former, formerErr := g.transport.Probe(g.ctx, peer.Name, m.Addr.String()); formerErr == nil {
			answer, err = former, nil
		}
	}
	if err == nil {
		err = g.join(answer)
	}
	failures := g.seeds.record(peer, err, time.Now())
	if g.ctx.Err() != nil {
		return
	}
	if taken, ok := errors.AsType[*NameTakenError](err); ok {
		// A node that has not joined yet never counts as the first.
		g.resolveConflict(taken, !g.settled.Load())
		// If this node was first, the holder learns that from a probe.
		g.noteRival(Greeting{Name: taken.Name, Addr: taken.Holder})
	}
	g.members.setReachable(peer.Name, err, true)
	// Log the 1st, 2nd, 4th, 8th … failure: a peer can be away for days.
	if failures > 0 && failures&(failures-1) == 0 {
		g.log.Info("cannot reach peer", "peer", peer.Name, "addr", peer.Addr, "attempts", failures, "error", err)
	}
}
