package transport

import (
	"slices"
	"sync"
	"weak"
)

// maxUnlisted is how many handles of peers that are not listed keep their statistics in any case.
const maxUnlisted = 64

// departedPeers has the handles of further peers that are not listed. They exist only as long as
// the program refers to them, so that the names of a fleet do not add up.
type departedPeers struct {
	mu      sync.Mutex // also serializes changes of Messenger.peers
	byName  map[string]weak.Pointer[Peer]
	pruneAt int // size of byName at which the collected handles are removed
}

// revive returns the handle with this name after adding it to m.peers, or adds a new one.
func (d *departedPeers) revive(m *Messenger, name string) *Peer {
	d.mu.Lock()
	defer d.mu.Unlock()
	if p := m.findPeer(name); p != nil {
		return p
	}

	p := d.byName[name].Value()
	if p == nil {
		p = newPeer(m, name)
	}
	delete(d.byName, name)
	m.peers.Store(name, p)
	return p
}

// trim takes the oldest of the handles that are not listed from m.peers, if there are too many.
func (d *departedPeers) trim(m *Messenger, unlisted []*Peer) {
	excess := len(unlisted) - maxUnlisted
	if excess <= 0 {
		return
	}
	slices.SortFunc(unlisted, func(a, b *Peer) int { return a.Status().Since.Compare(b.Status().Since) })

	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.byName) >= d.pruneAt {
		d.pruneLocked()
	}
	for _, p := range unlisted[:excess] {
		d.byName[p.name] = weak.Make(p)
		m.peers.Delete(p.name)
	}
}

// pruneLocked removes the handles that were collected. It makes a new map, since maps do not shrink.
func (d *departedPeers) pruneLocked() {
	alive := map[string]weak.Pointer[Peer]{}
	for name, p := range d.byName {
		if p.Value() != nil {
			alive[name] = p
		}
	}
	d.byName, d.pruneAt = alive, len(alive)+maxUnlisted
}
