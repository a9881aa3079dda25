package peers

import (
	"errors"
	"fmt"
)

// ErrForeign is matched by the error for a list that has too little in common with the members of a
// cluster.
var ErrForeign = errors.New("the list seems to belong to another cluster")

// CheckOverlap returns an error that matches [ErrForeign] unless the list can be a later version of
// the list of these members. The list must keep both the name and the control address of one member,
// or keep either of the two for half of the members. So all peers may be renamed, or may move, but
// not both at once. If members is nil or empty, every list passes.
func (p *Peers) CheckOverlap(members *Peers) error {
	kept, unchanged := p.overlap(members)
	if unchanged > 0 || 2*kept >= len(members.entries()) {
		return nil
	}
	return fmt.Errorf("%w: it has %d of the %d present peers", ErrForeign, kept, len(members.entries()))
}

// overlap compares the list with the members. kept counts the members whose name or control address
// is in the list. unchanged counts the members whose name and control address are in the same entry.
func (p *Peers) overlap(members *Peers) (kept, unchanged int) {
	type entry struct{ name, address string }
	names, addresses, both := make(map[string]bool), make(map[string]bool), make(map[entry]bool)
	for _, q := range p.entries() {
		address := q.ControlEndpoint()
		names[q.Name], addresses[address], both[entry{q.Name, address}] = true, true, true
	}

	for _, m := range members.entries() {
		address := m.ControlEndpoint()
		if names[m.Name] || addresses[address] {
			kept++
		}
		if both[entry{m.Name, address}] {
			unchanged++
		}
	}
	return kept, unchanged
}
