package peerlist

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/net/placeholder"
	"github.com/kith-go/kith/peers"
)

// Vacate returns a copy of p without its address. Every entry needs an address, so the copy gets a
// placeholder that the list does not use yet.
func Vacate(list *peers.Peers, p *peers.Peer) *peers.Peer {
	former, _ := netip.ParseAddr(p.Host()) // a host name counts as IPv4
	ip := placeholder.First(former)
	for slices.ContainsFunc(list.Peers, func(other *peers.Peer) bool { return HasHost(other, ip.String()) }) {
		ip = ip.Next()
	}

	p = p.Clone()
	p.IPAddr = ip.String()
	return p
}

// HasVacated reports whether the entry has a placeholder as its address. p may be nil.
func HasVacated(p *peers.Peer) bool {
	ip, _ := netip.ParseAddr(p.Host())
	return placeholder.Is(ip)
}
