package endpoint

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// IsMovable reports whether the IP address in this node's entry is updated when its machine's address
// changes. That is the case if no file or setting of the node states the address.
func (e *Endpoint) IsMovable() bool {
	ip := e.listedIP()
	return e.placesItself() && e.cfg.Advertise == "" && ip.IsValid() && !ip.IsLoopback() && !e.IsEdited(ip)
}

// MustPublish reports whether the node must make sure that its entry has the host in Config.Advertise.
// A list that the node has only remembered or received may be outdated.
func (e *Endpoint) MustPublish() bool {
	return e.FormerHost != "" || e.placesItself() && e.cfg.Advertise != ""
}

// ConfiguredHost returns the host in Config.Advertise, "" if there is none.
func (e *Endpoint) ConfiguredHost() string { return e.cfg.Advertise }

// placesItself reports whether the node chooses the address in its entry, because its list only records
// addresses.
func (e *Endpoint) placesItself() bool { return e.cfg.Origin.Recorded() && e.cfg.Observer == nil }

// MayHaveMoved reports whether the node is movable, its machine lacks the address of its entry, and no
// member has confirmed that entry at this start. Such a node has moved, is behind NAT, or is a clone.
func (e *Endpoint) MayHaveMoved() bool {
	return e.IsMovable() && e.cfg.Joined == "" && !e.IsOwn(e.listedIP())
}

// ListsMove reports whether the node puts ip into its entry after it has lost its former address. With
// the origin Written, it does so only if ip is new to the machine, because the lost address may return.
func (e *Endpoint) ListsMove(ip netip.Addr) bool {
	return e.IsMovable() && (e.cfg.Origin != Written || !e.IsOwn(ip))
}

// OwnAddresses returns the addresses on which the node listens, sorted by their closeness to the
// address in its entry. They were read at the node's start, or when it last lost an address.
func (e *Endpoint) OwnAddresses() []netip.Addr {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()

	listed := e.listedIP()
	return slices.SortedStableFunc(slices.Values(e.tracker.machine), func(a, b netip.Addr) int {
		return cmp.Compare(commonBits(b, listed), commonBits(a, listed))
	})
}

// Entry returns a copy of Self, updated with the IP address and the ports in list if the node
// advertises them.
func (e *Endpoint) Entry(list *peers.Peers) *peers.Peer {
	self, at := e.Self.Clone(), e.Advertised()
	listed, err := list.Get(self.Name)
	if err != nil {
		return self
	}

	if ipOf(listed) == at.Control.Addr() {
		self.IPAddr = listed.IPAddr
	}
	if addressOf(listed) == at.withIP(netip.Addr{}) {
		self.Port, self.ControlPort = listed.Port, listed.ControlPort
	}
	return self
}

func (e *Endpoint) listedIP() netip.Addr { return ipOf(e.Self) }

func ipOf(p *peers.Peer) netip.Addr {
	if p.IPAddr == "" {
		return netip.Addr{}
	}
	ip, _ := netip.ParseAddr(p.Host()) // without brackets
	return ip.Unmap()
}
