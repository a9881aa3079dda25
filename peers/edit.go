package peers

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// ErrExists is matched by the errors of [Peers.Add] and [Peers.Update] when another peer of the list has the name.
var ErrExists = errors.New("a peer of this name exists already")

// Keys of Info that Add, Remove and Update keep up to date if Info already has them.
const (
	infoCount   = "num_replicas"
	infoUpdated = "updated"
)

// Add appends a copy of the peer to the list. It returns an error that matches [ErrExists] if the
// list has a peer of that name, and an [*InvalidError] if the peer would have faults. After an
// error, the list is unchanged. Faults that the list had already do not matter.
//
// Add, Remove and Update also set num_replicas and updated in Info, if Info has these keys. None of
// them writes to disk; see [Peers.Dump].
func (p *Peers) Add(peer *Peer) error {
	if peer == nil {
		return errors.New("peers: cannot add a nil peer")
	}
	if p.index(peer.Name) >= 0 {
		return fmt.Errorf("peers: cannot add %q: %w", peer.Name, ErrExists)
	}
	if err := p.accepts(peer, -1); err != nil {
		return err
	}
	added := peer.Clone()
	added.origin = nil // its line numbers do not refer to the list's file
	p.Peers = append(p.Peers, added)
	p.touch()
	return nil
}

// Remove removes the first peer of that name, or returns an error that matches [ErrNotFound].
func (p *Peers) Remove(name string) error {
	i := p.index(name)
	if i < 0 {
		return fmt.Errorf("peers: cannot remove %q: %w", name, ErrNotFound)
	}
	p.Peers = slices.Delete(p.Peers, i, i+1)
	p.touch()
	return nil
}

// Update calls change with a copy of the first peer of that name and replaces the peer with that
// copy. The peer keeps the keys that this package does not know. It returns errors that match
// [ErrNotFound], or [ErrExists] if change gave it the name of another peer, and an [*InvalidError]
// if the changed peer has faults. After an error, the list is unchanged.
func (p *Peers) Update(name string, change func(*Peer)) error {
	i := p.index(name)
	if i < 0 {
		return fmt.Errorf("peers: cannot update %q: %w", name, ErrNotFound)
	}
	peer := p.Peers[i].Clone()
	change(peer)
	if other := p.index(peer.Name); other >= 0 && peer.Name != name {
		return fmt.Errorf("peers: cannot rename %q to %q: %w", name, peer.Name, ErrExists)
	}
	if err := p.accepts(peer, i); err != nil {
		return err
	}
	p.Peers[i] = peer
	p.touch()
	return nil
}

// accepts returns the faults that peer would have if it replaced the peer at index i. An index of -1
// means that peer is added.
func (p *Peers) accepts(peer *Peer, i int) error {
	c := newChecker()
	for j, other := range p.Peers {
		if j != i && other != nil {
			c.peer(j, other)
		}
	}
	c.faults = nil
	candidate := *peer
	candidate.origin, candidate.extra = nil, nil // an edit cannot correct its unknown keys
	if i < 0 {
		i = len(p.Peers)
	}
	c.peer(i, &candidate)
	if len(c.faults) == 0 {
		return nil
	}
	return &InvalidError{Faults: c.faults}
}

// touch updates the metadata of an edited list.
func (p *Peers) touch() {
	if _, ok := p.Info[infoCount]; ok {
		p.Info[infoCount] = float64(len(p.Peers))
	}
	if _, ok := p.Info[infoUpdated]; ok {
		p.Info[infoUpdated] = time.Now().Format(time.RFC3339Nano)
	}
}
