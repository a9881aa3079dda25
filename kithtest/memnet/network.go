package memnet

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Network connects hosts. Its methods are safe for concurrent use and do not block. Cuts apply to
// what is in flight, too. IPv4-mapped IPv6 addresses count as IPv4, zones are ignored.
type Network struct {
	seed  uint64
	start time.Time

	// mu guards everything below and the state of all hosts and sockets, so that faults are atomic. It
	// is never held while anything waits.
	mu         sync.Mutex
	hosts      map[netip.Addr]*Host
	names      map[string][]netip.Addr
	paths      map[pair]*path
	conditions Conditions          // of paths without their own
	own        map[pair]Conditions // see SetPath
	cuts       map[pair]bool       // false: HealPath has opened it
	isolated   map[netip.Addr]bool
	groups     map[netip.Addr][]int // of the partition
	filters    filters
	conns      []*conn // those in use by programs, oldest first
	events     eventQueue
	stats      Stats
	writes     uint64 // to connections
	closed     bool
}

// New returns a network whose random decisions follow from seed. Initially it is perfect: nothing
// is lost and nothing takes time. In a testing/synctest bubble, call New inside it.
func New(seed uint64) *Network {
	n := &Network{
		seed:  seed,
		start: time.Now(),
		hosts: make(map[netip.Addr]*Host),
		names: make(map[string][]netip.Addr),
		own:   make(map[pair]Conditions),
		paths: make(map[pair]*path),
	}
	n.healLocked()
	return n
}

// Host returns the host with an address and creates it if necessary. It panics if the address is
// invalid, unspecified or multicast.
func (n *Network) Host(addr netip.Addr) *Host {
	addr = canonical(addr)
	if !addr.IsValid() || addr.IsUnspecified() || addr.IsMulticast() {
		panic(fmt.Sprintf("memnet: no host can have the address %v", addr))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[addr]
	if h == nil {
		h = &Host{net: n, addr: addr}
		h.lookups.init(&n.mu)
		n.hosts[addr] = h
	}
	return h
}

// AddName makes a name resolve to an address on every host. It replaces earlier addresses.
func (n *Network) AddName(name string, addr netip.Addr) { n.SetName(name, addr) }

// SetName makes a name resolve to the addresses on every host, in this order. It replaces earlier
// addresses; without any, the name is unknown. Case and a final dot do not matter.
func (n *Network) SetName(name string, addrs ...netip.Addr) {
	addrs = slices.Clone(addrs)
	for i, addr := range addrs {
		addrs[i] = canonical(addr)
	}

	n.mu.Lock()
	defer n.mu.Unlock()
	n.names[canonicalName(name)] = addrs
}

// RemoveName makes a name unknown.
func (n *Network) RemoveName(name string) { n.SetName(name) }

// SetDefault sets the conditions of all paths that have none from [Network.SetPath]. They apply to
// what is sent from now on.
func (n *Network) SetDefault(c Conditions) {
	n.change(func() { n.conditions = c.clamped() })
}

// SetPath sets the conditions from one host to another, in this direction only. They apply to what
// is sent from now on.
func (n *Network) SetPath(from, to netip.Addr, c Conditions) {
	n.change(func() { n.own[pair{canonical(from), canonical(to)}] = c.clamped() })
}

// Cut cuts the path from one host to another, in this direction only: packets vanish, stream bytes
// are held, and dials hang, since they need both directions.
func (n *Network) Cut(from, to netip.Addr) {
	n.change(func() { n.cuts[pair{canonical(from), canonical(to)}] = true })
}

// HealPath opens the path from one host to another, in this direction only, whether Cut, Partition
// or Isolate has cut it. A later call of one of these methods cuts the path again.
func (n *Network) HealPath(from, to netip.Addr) {
	n.change(func() { n.cuts[pair{canonical(from), canonical(to)}] = false })
}

// Partition cuts all paths between hosts of different groups. It replaces an earlier partition and
// keeps other cuts. Hosts in no group keep all their paths; a host in several groups reaches all of
// them.
func (n *Network) Partition(groups ...[]netip.Addr) {
	n.change(func() {
		clear(n.groups)
		for i, group := range groups {
			for _, addr := range group {
				n.groups[canonical(addr)] = append(n.groups[canonical(addr)], i)
			}
		}
		maps.DeleteFunc(n.cuts, func(p pair, cut bool) bool { return !cut && n.partitionedLocked(p) })
	})
}

// Isolate cuts all paths from and to a host.
func (n *Network) Isolate(addr netip.Addr) {
	addr = canonical(addr)
	n.change(func() {
		n.isolated[addr] = true
		maps.DeleteFunc(n.cuts, func(p pair, cut bool) bool { return !cut && (p.from == addr || p.to == addr) })
	})
}

// Heal undoes every Cut, Partition, Isolate, LimitPackets, LimitBandwidth, LimitWindow,
// BlockPort, Reject, Proxy and KillProxy. Held stream bytes flow again; conditions stay.
func (n *Network) Heal() { n.change(n.healLocked) }

func (n *Network) healLocked() {
	n.cuts, n.isolated, n.groups = make(map[pair]bool), make(map[netip.Addr]bool), make(map[netip.Addr][]int)
	n.liftBandwidthLocked()
	n.filters = newFilters()
}

// cutLocked reports whether a cut, an isolation or the partition separates two hosts.
func (n *Network) cutLocked(p pair) bool {
	if cut, ok := n.cuts[p]; ok {
		return cut
	}
	return n.isolated[p.from] || n.isolated[p.to] || n.partitionedLocked(p)
}

// partitionedLocked reports whether both hosts are in groups, and share none.
func (n *Network) partitionedLocked(p pair) bool {
	from, to := n.groups[p.from], n.groups[p.to]
	shared := slices.ContainsFunc(from, func(group int) bool { return slices.Contains(to, group) })
	return len(from) > 0 && len(to) > 0 && !shared
}

// change applies f to the settings and sends what is no longer held.
func (n *Network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	n.resumeLocked()
}

// resumeLocked sends what was held and no longer needs to be.
func (n *Network) resumeLocked() {
	for _, c := range slices.Clone(n.conns) {
		for _, h := range []*halfConn{&c.out, &c.peer.out} {
			h.acknowledge()
			h.pump()
		}
	}
}

// Close closes every socket and stops every timer. All calls on the network's hosts and sockets,
// pending or later, return net.ErrClosed. It returns nil.
func (n *Network) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.closed = true
	n.events.close()
	for _, h := range n.hosts {
		h.paused = false
		h.lookups.close()
		h.closeLocked((*conn).vanish)
	}
	return nil
}
