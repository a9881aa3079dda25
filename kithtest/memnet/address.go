package memnet

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// firstEphemeral is the lowest port that the host assigns by itself.
const firstEphemeral = 49152

type socket interface {
	comparable
	bound() netip.AddrPort
}

// ports holds the bound sockets of one protocol on one host.
type ports[S socket] struct {
	sockets []S
	last    uint16
}

// find returns the socket that receives traffic for an address, or the zero value.
func (p *ports[S]) find(to netip.AddrPort) (found S) {
	for _, s := range p.sockets {
		if at := s.bound(); at.Port() == to.Port() && (at.Addr() == to.Addr() || at.Addr().IsUnspecified()) {
			return s
		}
	}
	return found
}

// free returns a port without a socket, or 0. Ports are reused as late as possible.
func (p *ports[S]) free() uint16 {
	for range 1<<16 - firstEphemeral {
		p.last = max(p.last+1, firstEphemeral)
		if !slices.ContainsFunc(p.sockets, func(s S) bool { return s.bound().Port() == p.last }) {
			return p.last
		}
	}
	return 0
}

// choose returns the address for a new socket, with a free port in place of 0.
func (p *ports[S]) choose(at netip.AddrPort) (netip.AddrPort, error) {
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), p.free())
	}
	taken := slices.ContainsFunc(p.sockets, func(s S) bool {
		other := s.bound()
		return other.Port() == at.Port() &&
			(other.Addr() == at.Addr() || other.Addr().IsUnspecified() || at.Addr().IsUnspecified())
	})
	if taken || at.Port() == 0 {
		return at, syscall.EADDRINUSE
	}
	return at, nil
}

func (p *ports[S]) add(s S) { p.sockets = append(p.sockets, s) }

func (p *ports[S]) remove(s S) {
	p.sockets = slices.DeleteFunc(p.sockets, func(other S) bool { return other == s })
}

// all returns a copy of the list of sockets.
func (p *ports[S]) all() []S { return slices.Clone(p.sockets) }

func canonical(addr netip.Addr) netip.Addr { return addr.Unmap().WithZone("") }

// loopback returns the loopback address of addr's family.
func loopback(addr netip.Addr) netip.Addr {
	if addr.Is4() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.IPv6Loopback()
}

// destination returns the address that a packet for addr is sent to.
func destination(addr net.Addr) (netip.AddrPort, error) {
	var to netip.AddrPort
	if udp, ok := addr.(*net.UDPAddr); ok && udp != nil {
		to = udp.AddrPort()
		if udp.IP == nil { // the unspecified address, as in package net
			to = netip.AddrPortFrom(netip.IPv4Unspecified(), to.Port())
		}
	} else if addr != nil {
		to, _ = netip.ParseAddrPort(addr.String())
	}
	if !to.Addr().IsValid() {
		return to, &net.AddrError{Err: "not an address with a port", Addr: fmt.Sprint(addr)}
	}
	return netip.AddrPortFrom(canonical(to.Addr()), to.Port()), nil
}

// splitHostPort is net.SplitHostPort with a numeric port.
func splitHostPort(address string) (host string, port uint16, err error) {
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(service, 10, 16)
	if err != nil {
		return "", 0, &net.AddrError{Err: "invalid port", Addr: address}
	}
	return host, uint16(number), nil
}

func canonicalName(name string) string { return strings.ToLower(strings.TrimSuffix(name, ".")) }
