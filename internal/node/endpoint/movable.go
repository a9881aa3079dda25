package endpoint

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// IsMovable reports whether the IP address in this node's entry follows its machine, because no file
// or setting of the node states it.
func (e *Endpoint) IsMovable() bool {
	ip := e.listedIP()
	return e.placesItself() && e.cfg.Advertise == "" && ip.IsValid() && !ip.IsLoopback() && !e.IsEdited(ip)
}

// MustPublish reports whether the node must make sure that its entry has Config.Advertise. A list
// that it has only remembered or received may be outdated.
func (e *Endpoint) MustPublish() bool {
	return e.FormerHost != "" || e.placesItself() && e.cfg.Advertise != ""
}

// ConfiguredHost returns the host in Config.Advertise, "" if there is none.
func (e *Endpoint) ConfiguredHost() string { return e.cfg.Advertise }

// placesItself reports whether the node has an entry that no list of its own states.
func (e *Endpoint) placesItself() bool { return e.cfg.Origin.Recorded() && e.cfg.Observer == nil }

// MayHaveMoved reports whether the node is movable, its machine lacks the address of its entry, and
// no member has confirmed that entry at this start. It may also be behind NAT, or a clone.
func (e *Endpoint) MayHaveMoved() bool {
	return e.IsMovable() && e.cfg.Joined == "" && !e.IsOwn(e.listedIP())
}

// OwnAddresses returns the addresses on which the node listens, first those closest to its entry.
func (e *Endpoint) OwnAddresses() []netip.Addr {
	listed := e.listedIP()
	return slices.SortedStableFunc(slices.Values(e.cfg.Host.Addresses), func(a, b netip.Addr) int {
		return cmp.Compare(commonBits(b, listed), commonBits(a, listed))
	})
}

// EntryAt returns a copy of Self for a node that advertises ip. That is a guess until the list has it.
func (e *Endpoint) EntryAt(ip netip.Addr, list *peers.Peers) *peers.Peer {
	self := e.Self.Clone()
	if !e.IsMovable() && !(e.ChecksEntry() && e.listedIP().IsValid()) {
		return self
	}

	if listed, err := list.Get(self.Name); err == nil && listed.IPAddr == ip.String() {
		self.IPAddr = ip.String()
	}
	return self
}

func (e *Endpoint) listedIP() netip.Addr { return ipOf(e.Self) }

func ipOf(p *peers.Peer) netip.Addr {
	ip, _ := netip.ParseAddr(p.IPAddr)
	return ip.Unmap()
}
