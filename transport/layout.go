package transport

import (
	"slices"
	"time"
)

// layout says which nodes are hubs. A regular hub is a hub that is not a stand-in. A layout is not
// changed after it has been stored.
type layout struct {
	// These lists are in the order of the routes.
	hubs     []*Peer // all hubs except this node
	regular  []*Peer // the regular hubs except this node
	standIns []*Peer // may include this node

	isHub        bool          // this node is a hub
	isRegularHub bool          // this node sends its publications directly to their subscribers
	isFleet      bool          // some node is not a regular hub
	grew         time.Duration // uptime at which a peer was last added, or the fleet began
}

// add records the route to a peer or to this node.
func (l *layout) add(p *Peer, r Route) {
	isHub, isRegular := !r.OnDemand, !r.OnDemand && !r.StandIn
	l.isFleet = l.isFleet || !isRegular
	if isHub && !isRegular {
		l.standIns = append(l.standIns, p)
	}

	if p.name == p.m.self.Name {
		l.isHub, l.isRegularHub = isHub, isRegular
		return
	}
	if isHub {
		l.hubs = append(l.hubs, p)
	}
	if isRegular {
		l.regular = append(l.regular, p)
	}
}

// chooseRelay returns the connection to the hub that should pass on this node's publications, or
// nil if they have to wait.
func (l *layout) chooseRelay() (c *peerConn, standIn bool) {
	if c := firstConnected(l.regular); c != nil || anyAboutToConnect(l.regular) {
		return c, false
	}
	return firstConnected(l.standIns), true
}

// mayRelayThrough reports whether this node's publications may keep going through a peer.
func (l *layout) mayRelayThrough(p *Peer) bool {
	return slices.Contains(l.regular, p) ||
		slices.Contains(l.standIns, p) && firstConnected(l.regular) == nil
}

// missesRegularHub reports whether some regular hub may be running but is not connected.
func (l *layout) missesRegularHub() bool {
	return slices.ContainsFunc(l.regular, func(p *Peer) bool {
		return p.conn.Load() == nil && !p.isGone()
	})
}

// firstConnected returns the connection to the first connected peer, or nil.
func firstConnected(peers []*Peer) *peerConn {
	for _, p := range peers {
		if c := p.conn.Load(); c != nil && !c.isClosed() {
			return c
		}
	}
	return nil
}

func anyAboutToConnect(peers []*Peer) bool {
	return slices.ContainsFunc(peers, func(p *Peer) bool { return p.isAboutToConnect(p.Status()) })
}

// inFleet reports whether the hubs announce handlers and pass on publications.
func (m *Messenger) inFleet() bool { return m.layout.Load().isFleet }

// isJoining reports whether a hub is about to connect.
func (m *Messenger) isJoining() bool { return anyAboutToConnect(m.layout.Load().hubs) }
