package peerlist

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// No machine has an address in these ranges (RFC 1122, RFC 6666). So a node whose entry has one finds
// that it has moved, also with a release that does not know them.
var (
	nowhere4 = netip.MustParsePrefix("0.0.0.0/16")
	nowhere6 = netip.MustParsePrefix("100::/112")
)

// Vacate returns a copy of the entry p that has given up its address. Every entry needs one, so it gets
// a placeholder that the list does not have yet.
func Vacate(list *peers.Peers, p *peers.Peer) *peers.Peer {
	ip := nowhere4.Addr().Next()
	if former, _ := netip.ParseAddr(p.Host()); former.Unmap().Is6() {
		ip = nowhere6.Addr().Next()
	}
	for slices.ContainsFunc(list.Peers, func(other *peers.Peer) bool { return HasHost(other, ip.String()) }) {
		ip = ip.Next()
	}

	p = p.Clone()
	p.IPAddr = ip.String()
	return p
}

// HasVacated reports whether the entry has a placeholder of [Vacate] as its address.
func HasVacated(p *peers.Peer) bool {
	ip, _ := netip.ParseAddr(p.Host())
	return nowhere4.Contains(ip) || nowhere6.Contains(ip)
}
