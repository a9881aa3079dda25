package memnet

import (
	"net/netip"
	"slices"
)

// Reject puts a firewall in front of a host until Heal. The firewall answers all traffic from other
// hosts with a reset, as iptables -j REJECT --reject-with tcp-reset does. Dials to the host are
// refused. The other end of a connection gets ECONNRESET when it sends or acknowledges bytes, so
// idle connections survive. The host itself receives nothing, and its dials hang.
func (n *Network) Reject(addr netip.Addr) {
	n.change(func() { n.filters.rejecting[canonical(addr)] = true })
}

// rejectAtFirewall resets src if a firewall answers what it sends to dst.
func (h *halfConn) rejectAtFirewall() {
	p := h.path
	if !p.net.filters.rejecting[p.to] || p.from == p.to || h.src.reset || h.src.closed {
		return
	}
	if p.net.cutLocked(p.pair) || h.back.blocked() || h.dst.host.off {
		return
	}

	h.dst.out.deliver(segment{kind: rst})
	if h.dst.established {
		h.reset() // dst learns of it after Heal
	}
}

// proxyState is the state of the proxy in front of a port.
type proxyState uint8

const (
	noProxy proxyState = iota
	proxyRuns
	proxyDead
)

// Proxy puts a TCP proxy in front of a port, until Heal. On each new connection from another host,
// the listener sees a source port that differs from the dialler's port. Existing connections stay
// as they are.
func (n *Network) Proxy(at netip.AddrPort) {
	n.change(func() { n.filters.proxies[netip.AddrPortFrom(canonical(at.Addr()), at.Port())] = proxyRuns })
}

// KillProxy ends the proxy in front of a port as SIGKILL does. Both ends of its connections read
// io.EOF at once, also across a cut, and dials from other hosts are refused until Proxy or Heal.
func (n *Network) KillProxy(at netip.AddrPort) {
	at = netip.AddrPortFrom(canonical(at.Addr()), at.Port())
	n.change(func() {
		n.filters.proxies[at] = proxyDead
		for _, c := range slices.Clone(n.conns) {
			if (c.proxied && c.local == at || c.peer.proxied && c.remote == at) && c.established && !c.reset {
				c.eof = true
				c.peer.out.deliver(segment{kind: rst})
			}
		}
	})
}

// proxyPort returns the source port with which a proxy forwards a connection. The result always
// differs from source.
func proxyPort(source uint16) uint16 { return source ^ 1<<14 }
