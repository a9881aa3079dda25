package kithtest

import (
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

// dnsFaults are the faults of the virtual nodes' DNS.
type dnsFaults struct {
	all    memnet.DNS // of the nodes that are not in byName, also future ones
	byName map[string]memnet.DNS
	hosts  map[string]*memnet.Host // of the latest start of each node
}

func newDNSFaults() dnsFaults {
	return dnsFaults{byName: make(map[string]memnet.DNS), hosts: make(map[string]*memnet.Host)}
}

// of returns the DNS of the node called name.
func (f dnsFaults) of(name string) memnet.DNS {
	if dns, own := f.byName[name]; own {
		return dns
	}
	return f.all
}

// SilenceDNS makes the lookups of the named nodes hang, or the lookups of all nodes if none is
// named. It lasts until Heal or until another DNS fault replaces it, even across Restart and Move.
// It needs a virtual cluster; see also Options.HostNames.
func (c *Cluster) SilenceDNS(names ...string) {
	c.t.Helper()
	c.setDNS(memnet.DNS{Silent: true}, names)
}

// FailDNS is like [Cluster.SilenceDNS], but lookups fail at once, as after SERVFAIL.
func (c *Cluster) FailDNS(names ...string) {
	c.t.Helper()
	c.setDNS(memnet.DNS{Failing: true}, names)
}

// FreezeDNS is like [Cluster.SilenceDNS], but lookups keep getting the answers of this moment, as
// from a cache. A node that moves keeps its old address in these answers, and new nodes are
// unknown.
func (c *Cluster) FreezeDNS(names ...string) {
	c.t.Helper()
	c.setDNS(memnet.DNS{Names: c.Network().Names()}, names)
}

// setDNS sets the DNS behaviour of the named nodes, or of all nodes if names is empty.
func (c *Cluster) setDNS(dns memnet.DNS, names []string) {
	c.t.Helper()
	c.Network() // fails the test on loopback
	for _, name := range names {
		c.Addr(name) // fails the test if there is no such node
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if len(names) == 0 {
		c.dns.all = dns
		clear(c.dns.byName)
	}
	for _, name := range names {
		c.dns.byName[name] = dns
	}

	for name, host := range c.dns.hosts {
		host.SetDNS(c.dns.of(name))
	}
}

// hostOf returns the machine for a start of the node called name, with that node's DNS.
func (c *Cluster) hostOf(name string) *memnet.Host {
	host := c.network.Host(c.Addr(name))

	c.mu.Lock()
	defer c.mu.Unlock()
	c.dns.hosts[name] = host
	host.SetDNS(c.dns.of(name))
	return host
}

// Move gives a stopped node a new address, as when a pod is replaced. The node keeps its disk and
// its host name, and the old address is silent from now on. Cuts and other faults of the network
// stay with the old address. It needs a virtual cluster and, unless the node is an observer,
// Options.HostNames.
func (c *Cluster) Move(name string) {
	c.t.Helper()
	old := c.Network().Host(c.Addr(name))
	if c.node(name) != nil {
		c.t.Fatalf("kithtest: %s is running; stop it before moving it", name)
	}
	if p, err := c.Peers().Get(name); err == nil && p.IPAddr != "" {
		c.t.Fatalf("kithtest: %s is listed by its IP address; Move needs Options.HostNames", name)
	}

	old.PowerOff()
	addr := c.newAddr(name)

	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.observers[name]; ok {
		c.observers[name] = addr
	}
}

// newVirtualPeer gives a new virtual node an address, and returns its entry for the peers list.
func (c *Cluster) newVirtualPeer(pid uint32, name string) *peers.Peer {
	p, addr := &peers.Peer{PID: pid, Name: name, Port: virtualPort}, c.newAddr(name)
	if c.opts.HostNames {
		p.Hostname = name
	} else {
		p.IPAddr = addr.String()
	}
	return p
}
