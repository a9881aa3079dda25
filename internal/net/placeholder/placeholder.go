// Package placeholder defines the addresses of peers whose own address another node has taken (S23).
//
// No machine has a placeholder address (RFC 1122, RFC 6666). So a node whose entry has a
// placeholder concludes that it has moved, even in a release that does not know placeholders.
// Nothing may be sent to a placeholder, because it would go to the default router.
package placeholder

import (
	"net"
	"net/netip"
)

// rangeOf returns the range for the family of ip. Its first address is not a placeholder: a dial of
// 0.0.0.0 reaches the local machine.
func rangeOf(ip netip.Addr) netip.Prefix {
	if ip.Unmap().Is6() {
		return netip.PrefixFrom(netip.AddrFrom16([16]byte{1}), 112) // 100::
	}
	return netip.PrefixFrom(netip.IPv4Unspecified(), 16)
}

// First returns the first placeholder in the family of like, which is IPv4 if like is zero. The others
// follow it.
func First(like netip.Addr) netip.Addr { return rangeOf(like).Addr().Next() }

// Is reports whether ip is a placeholder.
func Is(ip netip.Addr) bool {
	ip = ip.Unmap()
	all := rangeOf(ip)
	return all.Contains(ip) && ip != all.Addr()
}

// Check returns a [net.Error] if the host in HOST:PORT is a placeholder. The error is neither a refusal
// nor a time-out, because it says nothing about the peer's process (S12).
func Check(address string) error {
	if to, err := netip.ParseAddrPort(address); err == nil && Is(to.Addr()) {
		return &net.AddrError{Addr: address, Err: "a placeholder, because a new node has taken the peer's address"}
	}
	return nil
}
