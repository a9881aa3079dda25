package memnet

import (
	"bytes"
	"slices"
	"time"
)

const (
	window            = 256 << 10 // bytes of one direction that can be in flight or unread
	maxSegment        = 16 << 10
	minRetransmission = 10 * time.Millisecond
	maxRetransmission = 10 * time.Second
	maxRepetitions    = 100 // with a Loss of nearly 1
)

type segmentKind uint8

const (
	data   segmentKind = iota
	syn                // requests a connection
	synAck             // accepts it
	fin                // end of the stream
	rst                // the connection does not exist
)

// segment is a part of a stream in flight. Its bytes are in the buffer of the halfConn.
type segment struct {
	at   time.Duration // when it arrives, but not before those ahead of it
	n    int
	kind segmentKind
}

// halfConn is one direction of a stream: what src sends and dst receives. Handshake and end travel as
// segments, too, so cuts hold them and they stay in order. Its methods need the network's mutex.
//
//	buf:  | ready: dst can read | in flight   | held at src |
//	segs:                       | segs[:sent] | segs[sent:] |
type halfConn struct {
	src, dst   *conn
	path, back *path
	random     random

	buf       bytes.Buffer
	ready     int
	segs      []segment
	sent      int
	unacked   int  // bytes that dst has read and src does not know of; they still fill the window
	dead      bool // a rst was sent
	scheduled bool // there is an event for segs[0]
}

func (h *halfConn) room() int { return max(h.path.window()-h.buf.Len()-h.unacked, 0) }

// write buffers as much of b as fits and returns how much that was.
func (h *halfConn) write(b []byte) int {
	b = b[:min(len(b), h.room())]
	h.buf.Write(b)
	h.path.net.stats.StreamBytesSent += uint64(len(b))
	h.path.net.writes++
	rest := len(b)
	if last := len(h.segs) - 1; last >= h.sent && h.segs[last].kind == data { // fill the last segment, as Nagle's algorithm does
		more := min(rest, maxSegment-h.segs[last].n)
		h.segs[last].n += more
		rest -= more
	}
	for ; rest > 0; rest -= min(rest, maxSegment) {
		h.segs = append(h.segs, segment{n: min(rest, maxSegment), kind: data})
	}
	h.pump()
	return len(b)
}

// signal sends a segment without bytes.
func (h *halfConn) signal(kind segmentKind) {
	h.segs = append(h.segs, segment{kind: kind})
	h.pump()
}

// reset drops what was not sent and resets the connection, once.
func (h *halfConn) reset() {
	if !h.dead {
		h.dead = true
		h.dropUnsent()
		h.signal(rst)
	}
}

// dropUnsent drops what src still holds.
func (h *halfConn) dropUnsent() {
	for _, s := range h.segs[h.sent:] {
		h.buf.Truncate(h.buf.Len() - s.n)
		h.dead = h.dead && s.kind != rst
	}
	h.segs = h.segs[:h.sent]
}

// drop drops all that dst has not received.
func (h *halfConn) drop() {
	h.sent = 0
	h.dropUnsent()
}

// held reports whether s cannot leave src.
func (h *halfConn) held(s segment) bool {
	if h.path.blocked() || h.src.host.off || h.dst.host.off || h.path.drops(s.n, h.dst.local) {
		return true
	}
	// The kernel of a paused program still accepts and refuses connections.
	kernel := s.kind == synAck || s.kind == rst && !h.src.established
	return h.src.host.paused && !kernel
}

// pump sends what can be sent. It is called again when a fault ends.
func (h *halfConn) pump() {
	if h.sent < len(h.segs) && h.segs[h.sent].kind != rst {
		h.rejectAtFirewall()
	}
	for ; h.sent < len(h.segs) && !h.held(h.segs[h.sent]); h.sent++ {
		h.segs[h.sent].at = h.arrival(h.segs[h.sent].n)
	}
	h.flush()
}

// arrival returns when a segment of n bytes arrives if it is sent now. 0 means at once.
func (h *halfConn) arrival(n int) time.Duration {
	c := h.path.conditions()
	if c == (Conditions{}) {
		return 0
	}
	delay := h.path.transmit(n) + c.Delay + scale(c.Jitter, h.random.next())
	again := max(minRetransmission, 2*(c.Delay+c.Jitter))
	for i := 0; i < maxRepetitions && h.random.next() < c.Loss; i++ {
		h.path.net.stats.Retransmissions++
		delay += again
		again = min(2*again, maxRetransmission)
	}
	if delay == 0 {
		return 0
	}
	return h.path.net.now() + delay
}

// flush delivers what has arrived and schedules the rest.
func (h *halfConn) flush() {
	n := h.path.net
	for h.sent > 0 {
		s := h.segs[0]
		if s.at > 0 && s.at > n.now() {
			break
		}
		if h.path.blocked() || h.dst.host.off {
			h.sent = 0 // src sends it again later, unless its machine lost power meanwhile
			if h.src.gone && !h.dead {
				h.dropUnsent()
			}
			return
		}
		h.sent--
		h.segs = slices.Delete(h.segs, 0, 1)
		h.deliver(s)
	}
	if h.sent > 0 && !h.scheduled {
		h.scheduled = true
		n.scheduleLocked(event{at: h.segs[0].at, half: h})
	}
}

func (h *halfConn) deliver(s segment) {
	dst := h.dst
	switch s.kind {
	case syn:
		dst.handleSyn()
	case synAck:
		dst.established = true
		if dst.closed {
			dst.out.reset()
		}
	case data:
		if dst.closed {
			h.buf.Next(s.n) // nothing is ready at a closed end, so these bytes are the first
			h.unacked += s.n
			dst.out.reset()
			return
		}
		h.ready += s.n
		h.path.net.stats.StreamBytesDelivered += uint64(s.n)
		dst.out.rejectAtFirewall() // its acknowledgement
	case fin:
		dst.eof = true
		if dst.gone {
			dst.out.reset()
		}
	case rst:
		dst.reset = true
		dst.out.drop()
		dst.writes.cond.Broadcast()
	}
	dst.reads.cond.Broadcast()
}

// read removes bytes for dst.
func (h *halfConn) read(b []byte) int {
	n := copy(b, h.buf.Next(min(len(b), h.ready)))
	h.ready -= n
	h.unacked += n
	h.acknowledge()
	return n
}

// discard drops what dst has received and not read.
func (h *halfConn) discard() {
	h.buf.Next(h.ready)
	h.unacked += h.ready
	h.ready = 0
}

// acknowledge makes room in the window, unless the opposite direction is cut. It does not wake a
// writer for every byte read.
func (h *halfConn) acknowledge() {
	if h.unacked == 0 || h.back.blocked() || h.src.host.off || h.dst.host.off {
		return
	}
	h.unacked = 0
	if h.room() >= h.path.window()/4 {
		h.src.writes.cond.Broadcast()
	}
}
