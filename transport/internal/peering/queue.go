package peering

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/kith-go/kith/transport"
)

const (
	// Headroom is the number of bytes before the first frame of a [Message] that belong to the engine, for
	// a header.
	Headroom = 9
	// bundleSize is about the maximum size of a bundle. Larger ones save little, and delay the receiver.
	bundleSize = 16 << 10
	// LargeBody is the size from which a body has a frame of its own, and is not copied.
	LargeBody = 16 << 10
	// partSize is the maximum size of a frame with a body, and about that of what Next returns. Heartbeats are
	// sent between two parts: otherwise a large body would silence its sender for too long on a slow link.
	partSize = 1 << 20
	// sealedSize is the same for encrypted connections: one side decrypts a part while the other one encrypts the
	// next.
	sealedSize = 64 << 10
	// MaxFrame is the maximum size of a frame that a peer or client may send.
	MaxFrame = partSize + 2*transport.MaxHead
	// window is how many bytes may be sent to a peer without an acknowledgement.
	window = 8 << 20
	// maxUrgent is how many messages that are not packets may wait before heartbeats and commands are dropped, as when
	// a client sends commands without reading the answers.
	maxUrgent = 64
	// packetOverhead is what transport.AppendPacket adds to a packet.
	packetOverhead = 6
	// concurrentBatches is how many batches with one sender must follow a batch with several until the next sender is
	// expected to be alone.
	concurrentBatches = 32
)

// Message is a ZeroMQ message of one or two frames, after those of its envelope.
type Message struct {
	// Frame is the first frame, after Headroom unused bytes.
	Frame []byte
	// Body is the second frame, if Two is set. The engine must not change it.
	Body []byte
	Two  bool
	// Command is set if Frame is the content of a command that the engine has queued with SendCommand.
	Command bool
	// Envelope precedes Frame. Only messages to some clients have one.
	Envelope Envelope

	size   int     // of its packets
	pooled *[]byte // where Frame came from
}

// weight returns the size of a message in the window.
func (m *Message) weight() int { return len(m.Frame) - Headroom + len(m.Body) }

func newBundle() any { return new(make([]byte, 0, Headroom+bundleSize+transport.MaxHead)) }

func newFrame(size int, kind byte) []byte {
	return append(make([]byte, Headroom, Headroom+size), kind)
}

// queue holds the packets of a session that wait to be sent.
type queue struct {
	bundles    *sync.Pool // of newBundle
	part       int        // partSize or sealedSize
	plain      bool       // the other end is a client: no bundles, no window
	envelope   Envelope   // for messages to a client
	urgent     []Message  // not packets; outside the window
	waiting    []Message
	spare      []Message // an empty slice for waiting
	bytes      int       // size of the packets that wait or are being sent
	sent       uint64    // weight of the messages that the engine has taken
	acked      uint64    // how much of it the peer has received
	senders    int       // calls of Send since the last call of next
	concurrent int       // above 0 while several goroutines send; see concurrentBatches
	busy       bool      // the engine knows that there are messages
	stalled    bool      // the next message does not fit into the window
}

// add appends a packet to the last bundle, to a new one, or as messages of its own.
func (q *queue) add(p transport.Packet) {
	size := p.Size()
	q.bytes += size
	switch {
	case q.plain:
		frame := append(make([]byte, Headroom, Headroom+len(p.Head)), p.Head...)
		q.waiting = append(q.waiting, Message{Envelope: q.envelope, Frame: frame, Body: p.Body, Two: true, size: size})
	case len(p.Body) >= LargeBody:
		q.addLarge(p)
	default:
		last := len(q.waiting) - 1
		if last < 0 || q.waiting[last].pooled == nil || len(q.waiting[last].Frame)+size+packetOverhead > Headroom+bundleSize {
			buffer := q.bundles.Get().(*[]byte)
			frame := append((*buffer)[:Headroom], FrameBundle)
			q.waiting = append(q.waiting, Message{Frame: frame, pooled: buffer})
			last++
		}
		m := &q.waiting[last]
		m.Frame = transport.AppendPacket(m.Frame, p)
		m.size += size
	}
}

// addLarge appends a packet with a large body, in parts.
func (q *queue) addLarge(p transport.Packet) {
	frame := binary.BigEndian.AppendUint32(newFrame(5+len(p.Head), FrameSingle), uint32(len(p.Body)))
	frame = append(frame, p.Head...)
	size := len(p.Head)
	for rest := p.Body; len(rest) > 0; {
		part := rest[:min(len(rest), q.part)]
		rest = rest[len(part):]
		q.waiting = append(q.waiting, Message{Frame: frame, Body: part, Two: true, size: size + len(part)})
		frame, size = newFrame(1, FramePart), 0
	}
}

// claim reports whether the engine must be told that there are messages.
func (q *queue) claim() bool {
	if q.busy || len(q.urgent) == 0 && (q.stalled || len(q.waiting) == 0) {
		return false
	}
	q.busy = true
	return true
}

// next removes and returns messages that may be sent now.
func (q *queue) next() (batch []Message) {
	if batch, q.urgent = q.urgent, nil; len(batch) > 0 {
		return batch
	}
	switch q.senders {
	case 0:
	case 1:
		q.concurrent = max(q.concurrent-1, 0)
	default:
		q.concurrent = concurrentBatches
	}
	q.senders = 0
	n, size := 0, 0
	for n < len(q.waiting) && size < q.part && (q.plain || q.sent-q.acked < window) {
		weight := q.waiting[n].weight()
		size += weight
		q.sent += uint64(weight)
		n++
	}
	q.stalled = n == 0 && len(q.waiting) > 0
	if n == len(q.waiting) {
		batch, q.waiting, q.spare = q.waiting, q.spare, nil
	} else {
		batch, q.waiting = q.waiting[:n:n], q.waiting[n:]
	}
	q.busy = n > 0
	return batch
}

// done takes back a batch that has been sent.
func (q *queue) done(batch []Message) {
	for i := range batch {
		m := &batch[i]
		q.bytes -= m.size
		if m.pooled != nil {
			*m.pooled = m.Frame[:0]
			q.bundles.Put(m.pooled)
		}
		*m = Message{} // do not keep bodies alive
	}
	if q.spare == nil && cap(batch) > cap(q.waiting) {
		q.spare = batch[:0]
	}
}

// ack takes an acknowledgement of the peer.
func (q *queue) ack(received uint64) error {
	if received > q.sent || received < q.acked {
		return fmt.Errorf("%w: %d bytes acknowledged, after %d, of %d sent", errFrame, received, q.acked, q.sent)
	}
	q.acked, q.stalled = received, false
	return nil
}

// discard drops everything that waits.
func (q *queue) discard() {
	q.urgent, q.waiting, q.spare, q.bytes = nil, nil, nil, 0
}
