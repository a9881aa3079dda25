package peers

import (
	"fmt"
	"net/netip"
	"slices"
)

// bridge is a virtual network, such as Docker's, that gives every machine the same IP address.
type bridge struct {
	name string
	host netip.Prefix // the address of the machine, and the length of the network's prefix
}

var bridges = []bridge{
	{"docker0", netip.MustParsePrefix("172.17.0.1/16")},
	{"virbr0", netip.MustParsePrefix("192.168.122.1/24")},
}

// localAddresses warns of each address that works only on its own machine, if the list seems to span
// several machines.
func (c *checker) localAddresses(list []*Peer) {
	c.warnLocal(list, outside(list, (*Peer).IsLoopback), (*Peer).IsLoopback)
	for _, b := range bridges {
		isHost := func(p *Peer) bool { return ipOf(p) == b.host.Addr() }
		// A host name may belong to a container or a virtual machine inside the bridge.
		isInside := func(p *Peer) bool { return p.IsLoopback() || !ipOf(p).IsValid() || b.host.Contains(ipOf(p)) }
		c.warnLocal(list, outside(list, isInside), isHost)
	}
}

// warnLocal warns of each peer for which isLocal is true, unless that peer and all remote peers may
// share one machine. They cannot share a machine if the peer has the same port as a remote peer, or
// if the remote peers have several addresses.
func (c *checker) warnLocal(list, remote []*Peer, isLocal func(*Peer) bool) {
	several := slices.ContainsFunc(remote, func(p *Peer) bool { return canonicalHost(p.Host()) != canonicalHost(remote[0].Host()) })

	for i, p := range list {
		if p == nil || !isLocal(p) || !several && !slices.ContainsFunc(remote, func(other *Peer) bool { return other.Port == p.Port }) {
			continue
		}

		key, host := p.address()
		f := Fault{
			Peer:    p.Name,
			PID:     p.PID,
			Index:   i,
			Field:   key,
			Problem: fmt.Sprintf("%s is %s, which peers on other machines cannot reach", host, describeLocal(p)),
			Hint:    "give the address that they reach",
		}
		c.warnings = appendFault(c.warnings, f.at(p.origin.find(key)))
	}
}

// describeLocal returns why the address of a peer may work only on its own machine, "" if nothing suggests that.
func describeLocal(p *Peer) string {
	if p.IsLoopback() {
		return "a loopback address"
	}
	for _, b := range bridges {
		if ipOf(p) == b.host.Addr() {
			return "the usual address of " + b.name
		}
	}
	return ""
}

// outside returns the peers that have an address, and for which inside returns false.
func outside(list []*Peer, inside func(*Peer) bool) []*Peer {
	return slices.DeleteFunc(slices.Clone(list), func(p *Peer) bool { return p == nil || p.Host() == "" || inside(p) })
}

// ipOf returns the IP address of a peer, zero if it has a host name.
func ipOf(p *Peer) netip.Addr {
	ip, _ := netip.ParseAddr(p.Host())
	return ip.Unmap()
}
