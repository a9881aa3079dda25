package peering

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/kith-go/kith/transport"
)

const (
	// Headroom is the number of bytes before the first frame of a [Message] that belong to the engine, for
	// a header.
	Headroom = 9
	// bundleSize is about the maximum size of a bundle. Larger bundles save little, and delay the
	// receiver.
	bundleSize = 16 << 10
	// LargeBody is the size from which a body has a frame of its own.
	LargeBody = 16 << 10
	// partSize is the maximum size of a frame with a body, and about the maximum size of a batch
	// from Next. Heartbeats are sent between two parts: otherwise a large body would silence its
	// sender for too long on a slow link.
	partSize = 1 << 20
	// sealedSize replaces partSize on encrypted connections. It is smaller, so that one side can
	// decrypt a part while the other side encrypts the next part.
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
	// After a batch with several senders, the queue assumes concurrent senders until
	// concurrentBatches batches in a row have had only one sender.
	concurrentBatches = 32
)

// Message is a ZeroMQ message of one or two frames, which follow the frames of its envelope.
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

	size   sizes   // the size of the message's packets
	pooled *[]byte // the pooled buffer that holds Frame
	copied *[]byte // the bodyPool buffer to free once this message, the body's last part, is sent
}

// sizes counts the bytes of packets, by class.
type sizes [upkeep + 1]int

// upkeep is not a class, and not part of the total. It counts a client's answers as if each was a
// refusal; see checkUnreadLocked.
const upkeep = transport.Bulk + 1

func (s *sizes) total() int {
	return s[transport.Ordinary] + s[transport.Published] + s[transport.Bulk]
}

// weight returns how many bytes of the window a message uses.
func (m *Message) weight() int { return len(m.Frame) - Headroom + len(m.Body) }

func newBundle() any { return new(make([]byte, 0, Headroom+bundleSize+transport.MaxHead)) }

func newFrame(size int, kind byte) []byte {
	return append(make([]byte, Headroom, Headroom+size), kind)
}

// queue holds the packets of a session that wait to be sent.
type queue struct {
	bundles    *sync.Pool // buffers from newBundle
	bodies     *bodyPool
	part       int       // partSize or sealedSize
	toClient   bool      // the other end is a client: no bundles, no window, no pings
	urgent     []Message // messages that are not packets; the window does not apply to them
	waiting    []Message
	spare      []Message // an empty slice to reuse for waiting
	bulk       []Message // bulk messages that are not in waiting yet; see mix
	mixed      int       // size of the bulk packets in waiting or being sent
	flushes    []flush   // oldest first
	bytes      sizes     // size of the packets that wait or are being sent
	sent       uint64    // weight of the messages that the engine has taken
	acked      uint64    // how much of sent the peer has acknowledged
	senders    int       // calls of Send since the last call of next
	concurrent int       // above 0 while several goroutines send; see concurrentBatches
	progressed bool      // a batch has been sent since hasStalled last looked
	busy       bool      // the engine knows that there are messages
	stalled    bool      // the next message does not fit into the window
}

// add appends a packet to the last bundle, to a new one, or as messages of its own. It copies a
// small body. If the body is from bodyPool, copied is its memory.
func (q *queue) add(class transport.Class, p transport.Packet, copied *[]byte) {
	size := p.Size()
	q.bytes[class] += size
	if class == transport.Bulk {
		if len(p.Body) > 0 {
			q.bulk = q.appendParts(q.bulk, FrameBulk, FrameBulkPart, class, p)
			return
		}
		q.mixed += size
	}

	switch {
	case len(p.Body) >= LargeBody:
		q.waiting = q.appendParts(q.waiting, FrameSingle, FramePart, class, p)
		q.waiting[len(q.waiting)-1].copied = copied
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
		m.size[class] += size
	}
}

// addForClient is add for a client. The packet's head becomes the first frame; addForClient returns
// that copy of the head.
func (q *queue) addForClient(class transport.Class, e Envelope, p transport.Packet, copied *[]byte) (first []byte) {
	m := Message{Envelope: e, Body: p.Body, Two: true, copied: copied}
	m.size[class] = p.Size() + len(e) + entryOverhead
	if class != transport.Published {
		m.size[upkeep] = len(e) + entryOverhead + min(p.Size(), refusalSize)
		q.bytes[upkeep] += m.size[upkeep]
	}
	q.bytes[class] += m.size[class]
	q.mixed += m.size[transport.Bulk]

	end := Headroom + len(p.Head)
	if class == transport.Ordinary && len(p.Body) < LargeBody { // one allocation for both frames
		both := append(append(make([]byte, Headroom, end+len(p.Body)), p.Head...), p.Body...)
		m.Frame, m.Body = both[:end], both[end:]
	} else {
		m.Frame = append(make([]byte, Headroom, end), p.Head...)
	}

	q.waiting = append(q.waiting, m)
	return m.Frame[Headroom:]
}

// appendParts appends a packet with a large body to dst, as a message of the kind first and messages
// of the kind next.
func (q *queue) appendParts(dst []Message, first, next byte, class transport.Class, p transport.Packet) []Message {
	frame := binary.BigEndian.AppendUint32(newFrame(5+len(p.Head), first), uint32(len(p.Body)))
	frame = append(frame, p.Head...)
	size := len(p.Head)
	for part := range slices.Chunk(p.Body, q.part) {
		m := Message{Frame: frame, Body: part, Two: true}
		m.size[class] = size + len(part)
		dst = append(dst, m)
		frame, size = newFrame(1, next), 0
	}
	return dst
}

// mix moves bulk messages to the end of q.waiting until they make up half of its bytes. So bulk
// messages overtake nothing, and get half of a busy link. A single ordinary packet waits for only
// one part of a bulk body.
func (q *queue) mix() {
	others := q.bytes.total() - q.bytes[transport.Bulk]
	for len(q.bulk) > 0 && q.mixed <= others {
		q.mixed += q.bulk[0].size[transport.Bulk]
		q.waiting = append(q.waiting, q.bulk[0])
		q.bulk[0], q.bulk = Message{}, q.bulk[1:]
	}
}

// claim reports whether the engine must be told that there are messages.
func (q *queue) claim() bool {
	if q.busy || len(q.urgent) == 0 && (q.stalled || len(q.waiting)+len(q.bulk) == 0) {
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

	q.mix()
	n, size := 0, 0
	for n < len(q.waiting) && size < q.part && (q.toClient || q.sent-q.acked < window) {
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

// done releases the memory of a batch that has been sent.
func (q *queue) done(batch []Message) {
	q.progressed = q.progressed || len(batch) > 0
	for i := range batch {
		m := &batch[i]
		for class, size := range m.size {
			q.bytes[class] -= size
		}
		q.mixed -= m.size[transport.Bulk]
		if q.toClient {
			q.flushed(m.size.total())
		}

		q.bodies.free(m.copied)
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

// ack handles an acknowledgement from the peer.
func (q *queue) ack(received uint64) error {
	if received > q.sent || received < q.acked {
		return fmt.Errorf("%w: %d bytes acknowledged, after %d, of %d sent", errFrame, received, q.acked, q.sent)
	}
	q.acked, q.stalled = received, false
	return nil
}

// discard drops everything that waits.
func (q *queue) discard() {
	q.urgent, q.waiting, q.spare, q.bulk, q.bytes = nil, nil, nil, nil, sizes{}
}
