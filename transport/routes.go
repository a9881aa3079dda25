package transport

import (
	"cmp"
	"slices"
	"time"
)

// Route says how this node reaches a peer.
type Route struct {
	Address
	// OnDemand means that a connection is opened when a call needs it, and closed after 15 to 20
	// seconds without use. The other peers are hubs: this node stays connected to them.
	OnDemand bool
	// Gone means that the peer is known not to run. If it is dialed on demand, its state is Down
	// instead of Idle, so that calls with FailFast do not wait for an attempt to connect.
	Gone bool
}

// layout says which nodes are hubs. It is not changed after it has been stored.
type layout struct {
	hubs    []*Peer       // other than this node, in the order of the routes
	isHub   bool          // this node is one
	isFleet bool          // some node is not
	grew    time.Duration // uptime at which a peer was last added, or the fleet began
}

// inFleet reports whether the hubs announce handlers and pass on publications.
func (m *Messenger) inFleet() bool { return m.layout.Load().isFleet }

// isJoining reports whether a hub is about to connect.
func (m *Messenger) isJoining() bool {
	return slices.ContainsFunc(m.layout.Load().hubs, func(p *Peer) bool { return p.isAboutToConnect(p.Status()) })
}

// SetRoutes is SetPeers for a fleet, in which only a few nodes, the hubs, have a connection from
// every node. They tell callers which nodes handle a subject, and pass on the publications of the
// others. Requests and streams always go directly to their receivers.
//
// All nodes should name the same hubs in the same order: a node publishes through the first one
// that it is connected to. This node is a hub unless the list has its name with OnDemand. Without
// any OnDemand, SetRoutes is SetPeers, which nodes of release 0.3.0 require. It does not block.
func (m *Messenger) SetRoutes(routes []Route) {
	m.listMu.Lock()
	defer m.listMu.Unlock()
	if m.isShut() {
		return
	}

	others, self := m.splitRoutes(routes)
	m.unlistAllBut(others)

	before := m.layout.Load()
	next := &layout{isHub: !self.OnDemand, isFleet: self.OnDemand, grew: before.grew}
	addresses := make([]Address, len(others))
	var dial []string
	for i, r := range others {
		p := m.Peer(r.Name)
		if p.Status().State == Unknown {
			next.grew = m.uptime()
		}
		if p.list(r) {
			dial = append(dial, r.Name)
		}
		if r.OnDemand {
			next.isFleet = true
		} else {
			next.hubs = append(next.hubs, p)
		}
		addresses[i] = r.Address
	}
	if next.isFleet && !before.isFleet {
		next.grew = m.uptime()
	}
	m.layout.Store(next)

	m.tellEngine(addresses, dial)
	m.changeLayout(before, next)
}

// splitRoutes returns the routes to other nodes, and the route to this one. Of several routes with
// one name the last one counts.
func (m *Messenger) splitRoutes(routes []Route) (others []Route, self Route) {
	index := make(map[string]int, len(routes))
	others = make([]Route, 0, len(routes))
	for _, r := range routes {
		if r.Name == m.self.Name {
			self = r
		} else if i, repeated := index[r.Name]; repeated {
			others[i] = r
		} else {
			index[r.Name] = len(others)
			others = append(others, r)
		}
	}
	return others, self
}

// unlistAllBut unlists the peers that have no route.
func (m *Messenger) unlistAllBut(routes []Route) {
	listed := make(map[string]bool, len(routes))
	for _, r := range routes {
		listed[r.Name] = true
	}

	var unlisted []*Peer
	for _, value := range m.peers.Range {
		if p := value.(*Peer); !listed[p.name] && p.name != m.self.Name {
			p.unlist()
			unlisted = append(unlisted, p)
		}
	}
	m.departed.trim(m, unlisted)
}

// tellEngine passes on the peers, and the names of those that the engine must begin to dial.
func (m *Messenger) tellEngine(addresses []Address, dial []string) {
	if m.config.Disabled != nil {
		for _, a := range addresses {
			m.dialFailed(a.Name, m.config.Disabled)
		}
		return
	}

	slices.SortFunc(addresses, func(a, b Address) int { return cmp.Compare(a.Name, b.Name) })
	m.config.Engine.SetPeers(addresses)
	if m.demand.engine != nil {
		for _, name := range dial {
			m.demand.engine.Dial(name)
		}
	}
}

// changeLayout moves the announcements to new hubs. The connection to a former hub keeps carrying
// them until it is idle: other nodes may not have noticed the change yet.
func (m *Messenger) changeLayout(before, next *layout) {
	for _, p := range next.hubs {
		if c := p.conn.Load(); c != nil {
			c.attach()
		}
	}
	if next.isFleet && next.isHub {
		m.loopback.attach()
	}

	for _, p := range before.hubs {
		if p.onDemand.Load() {
			m.closeWhenIdleLocked(p)
		}
	}
	m.relay.wake()
	m.subs.notify()
}
