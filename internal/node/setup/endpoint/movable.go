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

// ListsMove reports whether the node puts ip into its entry after it has lost its former address. A
// written entry stays unless the machine has got a new address, because the lost one may return.
func (e *Endpoint) ListsMove(ip netip.Addr) bool {
	return e.IsMovable() && (e.cfg.Origin != Written || !e.IsOwn(ip))
}

// OwnAddresses returns the addresses on which the node listens, first those closest to its entry. They
// are from its start, or from when it last lost one.
func (e *Endpoint) OwnAddresses() []netip.Addr {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()

	listed := e.listedIP()
	return slices.SortedStableFunc(slices.Values(e.tracker.machine), func(a, b netip.Addr) int {
		return cmp.Compare(commonBits(b, listed), commonBits(a, listed))
	})
}

// Entry returns a copy of Self, with the IP address and the ports that the node advertises if the list has them.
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
