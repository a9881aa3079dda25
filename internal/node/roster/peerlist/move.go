package peerlist

import (
	"slices"

	"github.com/kith-go/kith/peers"
)

// Occupant returns the entry of another peer that uses one of p's ports on p's host, or nil if
// there is none.
func Occupant(list *peers.Peers, p *peers.Peer) *peers.Peer {
	ports := []uint16{p.Port, p.Control()}
	for _, other := range list.Peers {
		shares := slices.Contains(ports, other.Port) || slices.Contains(ports, other.Control())
		if shares && other.Name != p.Name && HasHost(other, p.Host()) {
			return other
		}
	}
	return nil
}

// Replace returns a new list in which the given entries replace the entries with the same names.
// Only the result must be valid, so entries can swap their addresses.
func Replace(list *peers.Peers, entries []*peers.Peer) (*peers.Peers, error) {
	next := shallowCopy(list)
	for _, p := range entries {
		_ = next.Remove(p.Name) // it may be new
	}
	for _, p := range entries {
		if err := next.Add(p); err != nil {
			return nil, err
		}
	}
	return next, nil
}
