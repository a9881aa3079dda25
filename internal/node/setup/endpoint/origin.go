package endpoint

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/net/placeholder"
)

// Origin says where the addresses in a node's list come from.
type Origin int

// The origins.
const (
	Stated   Origin = iota // a file, a server or the program states them
	Received               // they come from a member, or from the expected nodes
	Written                // like Received, but kept in a file that the node writes and a person may edit
)

// Recorded reports whether the list only records where nodes run. Then the node's entry follows its
// machine, and the node may give a placeholder to a stopped member (S23).
func (o Origin) Recorded() bool { return o != Stated }

// IsStated reports whether the node has an entry in a list that states addresses.
func (e *Endpoint) IsStated() bool { return e.cfg.Origin == Stated && e.cfg.Observer == nil }

// IsEdited reports whether a person has put ip into the entry of a node that writes its file, and the
// machine has yet to get that address. The node leaves such an entry alone.
//
// Edits also arrive through the cluster, and outlast restarts. So any address that the node has never
// had counts as an edit. The exception is a node that remembers no addresses, for example behind NAT or
// after the loss of its state.
func (e *Endpoint) IsEdited(ip netip.Addr) bool {
	switch {
	case e.cfg.Origin != Written || e.IsOwn(ip) || placeholder.Is(ip):
		return false
	case e.cfg.Edited && ip == e.listedIP(), ip == e.listedIP() && e.isLate():
		return true
	}
	return len(e.cfg.Last.Own) > 0 && !slices.Contains(e.cfg.Last.Own, ip)
}

// isLate reports whether the machine used to have the address of the entry, and has got no new address
// since. In that case the machine has not moved: an interface, such as a VPN, is not up yet.
func (e *Endpoint) isLate() bool {
	had, listed := e.cfg.Last.Machine, e.listedIP()
	isNew := func(ip netip.Addr) bool {
		return ip.IsGlobalUnicast() && ip.Is4() == listed.Is4() && !slices.Contains(had, ip)
	}
	return slices.Contains(had, listed) && !slices.ContainsFunc(e.cfg.Host.Addresses, isNew)
}
