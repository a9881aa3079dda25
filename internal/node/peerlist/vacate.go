package peerlist

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// nowhere returns addresses of the same family that no machine has (RFC 1122, RFC 6666). So a node whose
// entry has one finds that it has moved, also with a release that does not know them.
func nowhere(like netip.Addr) netip.Prefix {
	if like.Unmap().Is6() {
		return netip.MustParsePrefix("100::/112")
	}
	return netip.MustParsePrefix("0.0.0.0/16")
}

// Vacate returns a copy of the entry p that has given up its address. Every entry needs one, so it gets
// a placeholder that the list does not have yet.
func Vacate(list *peers.Peers, p *peers.Peer) *peers.Peer {
	former, _ := netip.ParseAddr(p.Host()) // a host name counts as IPv4
	ip := nowhere(former).Addr().Next()
	for slices.ContainsFunc(list.Peers, func(other *peers.Peer) bool { return HasHost(other, ip.String()) }) {
		ip = ip.Next()
	}

	p = p.Clone()
	p.IPAddr = ip.String()
	return p
}

// IsPlaceholder reports whether [Vacate] can choose this address.
func IsPlaceholder(ip netip.Addr) bool { return nowhere(ip).Contains(ip) }

// HasVacated reports whether the entry has a placeholder as its address. p may be nil.
func HasVacated(p *peers.Peer) bool {
	ip, _ := netip.ParseAddr(p.Host())
	return IsPlaceholder(ip)
}

// hasOnlyVacated reports whether the entry with this name differs between the lists only by a placeholder.
func hasOnlyVacated(before, now *peers.Peers, name string) bool {
	was, _ := before.Get(name)
	is, _ := now.Get(name)
	if was == nil || !HasVacated(is) {
		return false
	}

	was = was.Clone()
	was.IPAddr = is.IPAddr
	return Same(&peers.Peers{Peers: []*peers.Peer{was}}, &peers.Peers{Peers: []*peers.Peer{is}})
}
