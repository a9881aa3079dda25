package transport

import "bytes"

// loopbackConn connects a node to itself: the goroutine that sends a packet also delivers it.
type loopbackConn struct{ other *peerConn }

func (c *loopbackConn) Send(packets ...Packet) error {
	for _, p := range packets {
		if c.other.isClosed() {
			return ErrUnreachable
		}
		c.other.Receive(p.Head, bytes.Clone(p.Body)) // the receiver owns its body
	}
	return nil
}

func (c *loopbackConn) SendClass(_ Class, p Packet) error { return c.Send(p) }
func (c *loopbackConn) Backlog() int                      { return 0 }
func (c *loopbackConn) ClassBacklog(Class) int            { return 0 }
func (c *loopbackConn) Flush() <-chan struct{}            { return flushed() }

// connectToSelf makes this node a peer of itself, with the usual two ends of a connection.
func (m *Messenger) connectToSelf() {
	p := m.Peer(m.self.Name)
	there, back := &loopbackConn{}, &loopbackConn{}
	dialed := newPeerConn(m, there, Remote{Identity: m.self, Abilities: ownAbilities, Dialed: true}, p)
	accepted := newPeerConn(m, back, Remote{Identity: m.self, Abilities: ownAbilities}, p)
	there.other, back.other = accepted, dialed
	m.loopback, m.subs.own = dialed, accepted
	dialed.announced.implicit = true
	accepted.takesRelayed.Store(true)
	p.list(Route{})
	p.connOpened(dialed)
	m.subs.connOpened(dialed)
}
