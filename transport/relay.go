package transport

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"
)

// In a fleet, every node subscribes at all hubs, and a node that is not a hub sends each publication
// to one hub. So a subscriber gets each publication once, and needs no connection to its publisher.
// Where publications may be missing, a kindGap takes their place. Subscribers that are not connected
// to that hub learn of the gap as carrier.go describes.

const (
	// publisherHeader is the name of the first header of kindRelay.
	publisherHeader = "from"
	// maxHold is how long a publication waits for a connection to a hub.
	maxHold = 10 * time.Second
	// maxTransit is the longest time that a publication is assumed to need to reach its hub. When a
	// connection ends, the publications that were sent within this time may be lost.
	maxTransit = time.Minute
	// heldOverhead is about the memory that a waiting publication needs in addition to its bytes.
	heldOverhead = 64
)

// relayHead turns the head of a kindPublish into the head of a kindRelay.
func relayHead(publish []byte, publisher string) ([]byte, error) {
	headers := fixedHead + int(binary.BigEndian.Uint16(publish[fixedHead-2:]))

	head := make([]byte, 0, len(publish)+4+len(publisherHeader)+len(publisher))
	head = append(head, publish[:headers]...)
	head = appendText(appendText(head, publisherHeader), publisher)
	head = append(head, publish[headers:]...)
	head[0] = byte(kindRelay)

	if len(head) > MaxHead {
		return nil, fmt.Errorf("%w: topic, headers and this node's name have %d bytes, the limit is %d", ErrTooLarge, len(head), MaxHead)
	}
	return head, nil
}

// gapPacket returns a packet that reports that a number of publications are missing; 0 means an
// unknown number.
func gapPacket(publisher string, lost uint64) Packet {
	head, _ := packet{kind: kindGap, id: lost, subject: publisher}.appendHead(nil) // it has no headers
	return Packet{Head: head}
}

// receiveRelayed handles a kindRelay or kindGap packet. On a dialed connection, the packet comes
// from a hub. On an accepted connection, it comes from the publisher.
func (c *peerConn) receiveRelayed(h head, rawHead, body []byte) error {
	publisher := h.subject
	if h.kind == kindRelay {
		_, rest := cutText(h.headers)
		publisher, h.headers = cutText(rest)
	}

	switch {
	case len(publisher) == 0:
		return fmt.Errorf("%w: no publisher", errMalformed)
	case c.remote.Dialed && h.kind == kindRelay:
		c.m.subs.deliver(c, string(publisher), h, body)
	case c.remote.Dialed:
		c.m.subs.deliverLag(string(publisher), h.id)
	case string(publisher) != c.remote.Name:
		return fmt.Errorf("%w: a publication in the name of %.40q", errMalformed, publisher)
	case h.kind == kindRelay:
		c.hasRelayed.Store(true)
		c.m.carrier.note()
		var buffer [16]*peerConn
		forward(c.m.subscribers.match(buffer[:0], c.topicOf(h)), c.remote.Name, Packet{rawHead, body})
	default:
		c.m.forwardGap(c.remote.Name, h.id)
	}
	return nil
}

// forward passes a packet on to the subscribers that are nodes, other than its publisher. It does
// not wait for slow subscribers.
func forward(subscribers []*peerConn, publisher string, p Packet) {
	for _, c := range subscribers {
		if c.takesRelayed.Load() && c.remote.Name != publisher {
			c.publish(p)
		}
	}
}

// forwardGap reports to subscribers that a number of publications are missing; 0 means unknown.
func (m *Messenger) forwardGap(publisher string, lost uint64) {
	m.carrier.note()
	forward(m.subscribers.all(), publisher, gapPacket(publisher, lost))
}

// relay sends the publications of a node that is not a regular hub. It stays with one hub, which
// keeps the publications in order. If this node is a stand-in, that hub may be this node itself.
type relay struct {
	m *Messenger

	mu        sync.Mutex
	hub       *peerConn // nil if none is chosen
	standIn   bool      // hub was chosen as a stand-in
	lastSent  time.Time // when something was last sent to hub; zero if never
	broken    bool      // publications before the held ones may be lost
	held      fifo[heldPacket]
	heldBytes int
	dropped   uint64 // publications that were dropped after the held ones
	flushing  bool   // a goroutine runs flush
}

// heldPacket is a packet that waits for a hub.
type heldPacket struct {
	Packet
	since time.Time
}

// send sends a publication or holds it. It returns false if it had to drop it.
func (r *relay) send(p Packet) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	connected := r.chooseHubLocked()
	if connected && !r.isBehindLocked() && r.sendLocked(p) {
		return true
	}

	defer r.wakeLocked()
	if r.heldBytes >= r.m.config.Limits.PublishBacklog {
		r.dropped++
		return false
	}
	r.holdGapLocked()
	r.holdLocked(p)
	return true
}

// chooseHubLocked keeps or replaces r.hub, and reports whether there is a connection to a hub.
func (r *relay) chooseHubLocked() bool {
	layout := r.m.layout.Load()
	if r.hub != nil && !r.hub.isClosed() && layout.mayRelayThrough(r.hub.peer) {
		return true
	}

	r.leaveHubLocked()
	r.hub, r.standIn = layout.chooseRelay()
	return r.hub != nil
}

// leaveHubLocked gives up the hub, and notes a gap if publications may be lost or reordered. For a
// regular hub, only the publications of the last maxTransit count. For a stand-in, all publications
// count, because it may not have reached the subscribers that do not regard it as a hub.
func (r *relay) leaveHubLocked() {
	if !r.lastSent.IsZero() && (r.standIn || time.Since(r.lastSent) < maxTransit) {
		r.broken = true
	}
	r.hub, r.lastSent = nil, time.Time{}
}

// isBehindLocked reports whether something must be sent before the next publication.
func (r *relay) isBehindLocked() bool { return r.broken || r.held.len() > 0 || r.dropped > 0 }

// sendLocked sends p to the hub, and reports whether the connection has accepted it.
func (r *relay) sendLocked(p Packet) bool {
	if r.hub.sendPublished(p) != nil {
		return false
	}
	r.lastSent = time.Now()
	return true
}

func (r *relay) holdLocked(p Packet) {
	r.held.push(heldPacket{p, time.Now()})
	r.heldBytes += p.Size() + heldOverhead
}

// holdGapLocked queues a gap packet with the number of dropped publications, at the point where they
// are missing.
func (r *relay) holdGapLocked() {
	if r.dropped > 0 {
		r.holdLocked(gapPacket(r.m.self.Name, r.dropped))
		r.dropped = 0
	}
}

// releaseLocked removes the first held packet.
func (r *relay) releaseLocked() {
	p, _ := r.held.pop()
	r.heldBytes -= p.Size() + heldOverhead
}

// wake makes the relay catch up after a change of the hubs or their connections.
func (r *relay) wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wakeLocked()
}

func (r *relay) wakeLocked() {
	if r.isBehindLocked() && !r.flushing {
		r.flushing = r.m.spawn(r.flush)
	}
}

// connClosed reports a gap for the publications that may have been lost with a connection. It runs
// both on the hub and on the publisher.
func (r *relay) connClosed(c *peerConn) {
	if c.hasRelayed.Load() {
		r.m.forwardGap(c.remote.Name, 0)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hub == c {
		r.leaveHubLocked()
		r.wakeLocked()
	}
}

// flush sends the held packets as soon as a hub has room for them.
func (r *relay) flush() {
	var wait retryDelay
	for !r.catchUp() {
		select {
		case <-wait.next():
		case <-r.m.closing:
			return
		}
	}
}

// catchUp sends as many held packets as the hub's connection accepts. It reports whether flush may end.
func (r *relay) catchUp() (done bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.m.layout.Load().isRegularHub { // this node has become a regular hub, and its subscribers have not connected yet
		r.held, r.heldBytes, r.dropped, r.broken, r.flushing = fifo[heldPacket]{}, 0, 0, false, false
		r.m.forwardGap(r.m.self.Name, 0)
		return true
	}

	r.holdGapLocked()
	for r.held.len() > 0 && time.Since(r.held.peek().since) > maxHold {
		r.releaseLocked()
		r.broken = true
	}
	if !r.chooseHubLocked() {
		r.flushing = r.held.len() > 0 // if only a gap is left, the next call of wake sends it
		return !r.flushing
	}

	if r.broken && r.sendLocked(gapPacket(r.m.self.Name, 0)) {
		r.broken = false
	}
	for !r.broken && r.held.len() > 0 && r.sendLocked(r.held.peek().Packet) {
		r.releaseLocked()
	}
	r.flushing = r.isBehindLocked()
	return !r.flushing
}
