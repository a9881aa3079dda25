package transport

import (
	"slices"
	"time"
)

// settleTime is how long a node may need to offer its handlers to a hub, after the node or the hub
// has started, or after a node has become a hub.
const settleTime = 5 * time.Second

// appendFromHubs appends the other nodes that handle the subject according to the hubs, except for
// nodes that were already asked or are down.
func (s *search) appendFromHubs(all []candidate) ([]candidate, findings) {
	m := s.m
	l, known := m.directory.find(s.subject)
	found := findings{awaited: known.awaited > 0, complete: true}

	all = slices.Grow(all, len(known.nodes))
	for _, node := range known.nodes {
		if node.name == m.self.Name || s.hasAsked(node.name) {
			continue
		}

		c := candidate{name: node.name, priority: node.priority}
		if p := m.findPeer(node.name); p != nil {
			c.state, c.load = p.availability()
		}
		if c.state == Unknown || c.state == Down {
			found.complete = false // the node may soon be available
		} else {
			all = append(all, c)
		}
	}

	if len(all) == 0 || !known.reliable {
		found.joining = m.isJoining()
	}
	found.early = !known.reliable && (found.awaited || found.joining)
	found.complete = found.complete && len(all) == 0 && m.isSettled(l, known)
	return all, found
}

// isSettled reports whether the hubs would have reported a handler by now.
func (m *Messenger) isSettled(l *lookup, known *providers) bool {
	now, layout := m.uptime(), m.layout.Load()
	lastChange := max(layout.grew, m.directory.lastHubOpened())

	return known.answered > 0 && known.awaited == 0 && !layout.missesRegularHub() &&
		now-l.begun >= offerTime && now-lastChange >= settleTime
}

// availability returns the state of a peer, and the number of requests that wait for its replies.
func (p *Peer) availability() (state State, load int) {
	if c := p.conn.Load(); c != nil {
		return Up, c.pending.len()
	}
	return p.Status().State, 0
}
