package transport

import (
	"cmp"
	"slices"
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
	// StandIn marks a hub that other nodes may not regard as a hub, because this node has chosen it
	// in place of a hub that seems to be gone. Publications go through a stand-in, which may be this
	// node itself, only while no other hub is connected. It has no effect with OnDemand.
	StandIn bool
}

// SetRoutes is SetPeers for a fleet, in which only a few nodes, the hubs, have a connection from
// every node. The hubs tell callers which nodes handle a subject, and pass on the publications of
// the other nodes. Requests and streams always go directly to their receivers.
//
// All nodes should name the same hubs in the same order: a node publishes through the first hub that
// it is connected to. Subscribers that name other hubs get a LagError for the publications that they
// miss, as soon as they share one hub with the node that has passed those publications on.
//
// This node is a hub unless the list has its name with OnDemand. Without any OnDemand or StandIn,
// SetRoutes is SetPeers. It does not block.
func (m *Messenger) SetRoutes(routes []Route) {
	m.listMu.Lock()
	defer m.listMu.Unlock()
	if m.isShut() {
		return
	}

	routes = withoutRepetitions(routes)
	m.unlistAllBut(routes)

	before := m.layout.Load()
	next := &layout{isHub: true, isRegularHub: true, grew: before.grew}
	addresses := make([]Address, 0, len(routes))
	var dial []string
	for _, r := range routes {
		p := m.Peer(r.Name)
		next.add(p, r)
		if r.Name == m.self.Name {
			continue
		}

		if p.Status().State == Unknown {
			next.grew = m.uptime()
		}
		if p.list(r) {
			dial = append(dial, r.Name)
		}
		addresses = append(addresses, r.Address)
	}
	if next.isFleet && !before.isFleet {
		next.grew = m.uptime()
	}
	m.layout.Store(next)

	m.tellEngine(addresses, dial)
	m.changeLayout(before, next)
	m.hasRoutes.Store(true)
}

// withoutRepetitions returns one route for each name. If a name is repeated, its last route is kept,
// at the position of its first.
func withoutRepetitions(routes []Route) []Route {
	index := make(map[string]int, len(routes))
	unique := make([]Route, 0, len(routes))
	for _, r := range routes {
		if i, repeated := index[r.Name]; repeated {
			unique[i] = r
		} else {
			index[r.Name] = len(unique)
			unique = append(unique, r)
		}
	}
	return unique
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

// tellEngine passes on the peers, and the names of the peers that the engine must begin to dial.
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
// announcements until it is idle, because other nodes may not have noticed the change yet.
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
	m.subs.hubsChanged()
}
