package transport

import "bytes"

// Class says how a [ClassConn] treats a packet.
type Class uint8

const (
	// Ordinary packets keep their order. The connection copies their bodies.
	Ordinary Class = iota
	// Published packets keep their order among the ordinary ones. Several connections share their
	// bodies, which must not be modified.
	Published
	// Bulk packets never overtake another packet, but later packets of other classes may overtake
	// them. Their bodies must not be modified.
	Bulk
)

// bulkReply is the size from which a reply is Bulk: 20 ms on a link of 100 Mbit/s.
const bulkReply = 256 << 10

// class returns the class of a packet that is not a publication. Large requests are not Bulk: a
// request whose caller has given up must not run after that caller's next request.
func (p packet) class() Class {
	if p.kind == kindReply && len(p.body) >= bulkReply {
		return Bulk
	}
	return Ordinary
}

// ClassConn is a Conn that keeps classes of packets from crowding each other out, and can confirm
// that packets have arrived. The connections of kith's engines implement it. With other connections,
// all packets share one backlog, and [Messenger.Drain] does not wait for them.
type ClassConn interface {
	Conn
	// SendClass is Send for one packet. Setup.MaxBacklog applies to each class separately.
	SendClass(Class, Packet) error
	// ClassBacklog is Backlog for one class.
	ClassBacklog(Class) int
	// Flush returns a channel that is closed when the other end has received all packets sent so
	// far. By then, this end has also received the packets that the other end had sent up to that
	// point, except for Bulk packets. If the other end cannot confirm the arrival, the channel is
	// closed when the packets have left the backlog. The channel may stay open if the connection
	// ends.
	Flush() <-chan struct{}
}

// withClasses returns c as a ClassConn.
func withClasses(c Conn) ClassConn {
	if c, ok := c.(ClassConn); ok {
		return c
	}
	return oneClass{c}
}

// oneClass sends the packets of all classes through one queue.
type oneClass struct{ Conn }

func (c oneClass) SendClass(class Class, p Packet) error {
	if class == Ordinary {
		p.Body = bytes.Clone(p.Body)
	}
	return c.Send(p)
}

func (c oneClass) ClassBacklog(Class) int { return c.Backlog() }

func (oneClass) Flush() <-chan struct{} { return flushed() }

// flushed returns a closed channel.
func flushed() <-chan struct{} {
	done := make(chan struct{})
	close(done)
	return done
}
