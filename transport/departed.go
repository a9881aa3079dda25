package transport

import (
	"slices"
	"sync"
	"weak"
)

// maxUnlisted is how many handles of unlisted peers the messenger always keeps, with their
// statistics.
const maxUnlisted = 64

// departedPeers holds weak pointers to the handles of unlisted peers beyond maxUnlisted. Such a
// handle exists only while the program refers to it, so handles do not accumulate as the nodes of a
// fleet come and go.
type departedPeers struct {
	mu      sync.Mutex // also serializes changes of Messenger.peers
	byName  map[string]weak.Pointer[Peer]
	pruneAt int // size of byName at which the collected handles are removed
}

// revive moves the handle with this name back to m.peers, and returns it. If the handle no longer
// exists, revive creates a new one.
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

// trim moves the oldest unlisted handles from m.peers to d, so that at most maxUnlisted remain.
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

// pruneLocked removes the handles that the garbage collector has freed. It makes a new map, since
// maps do not shrink.
func (d *departedPeers) pruneLocked() {
	alive := map[string]weak.Pointer[Peer]{}
	for name, p := range d.byName {
		if p.Value() != nil {
			alive[name] = p
		}
	}
	d.byName, d.pruneAt = alive, len(alive)+maxUnlisted
}
