package zmtp

import (
	"net"
	"slices"

	"github.com/kith-go/kith/transport/internal/peering"
)

const (
	// maxIdleMemory is the largest write buffer that a connection keeps between writes.
	maxIdleMemory = 256 << 10
	// maxJoined is the size from which a frame without encryption is written without a copy.
	maxJoined = 1 << 10
	// pieceSize is the size of the writes for a large reply to a client; see writePieces.
	pieceSize = 256 << 10
)

// writer writes the messages of a session.
type writer struct {
	tcp     net.Conn
	session *peering.Session
	cipher  *cipher // nil without a cluster key
	err     error   // the error of a write that may have been incomplete

	rest    net.Buffers // the buffers that are being written
	buffers net.Buffers // memory for rest
	joined  []byte      // encrypted frames, or headers and small frames
}

// flush writes all of the session's waiting messages.
func (w *writer) flush() error {
	for batch := w.session.Next(); len(batch) > 0; batch = w.session.Next() {
		if err := w.write(batch); err != nil {
			return err
		}
		w.session.Done(batch)
	}
	if cap(w.joined) > maxIdleMemory {
		w.joined = nil
		clear(w.buffers) // the buffers point into joined
		if w.cipher != nil {
			w.cipher.plaintext = nil
		}
	}
	return nil
}

// write writes messages, with one system call if possible.
func (w *writer) write(batch []peering.Message) error {
	w.rest, w.joined = w.buffers[:0], w.joined[:0]
	begin := 0 // offset of the first byte of joined that is not in rest yet
	endPart := func() {
		if begin < len(w.joined) {
			w.rest, begin = append(w.rest, w.joined[begin:]), len(w.joined)
		}
	}

	for i := range batch {
		m := &batch[i]
		for frame := range m.Envelope.Frames() {
			w.join(header{more: true}, []byte(frame))
		}

		h := header{more: m.Two, command: m.Command}
		if w.cipher == nil && len(m.Frame) >= maxJoined {
			endPart()
			w.rest = append(w.rest, prependHeader(m.Frame, peering.Headroom, h.flags(flagMore, flagCommand)))
		} else {
			w.join(h, m.Frame[peering.Headroom:])
		}

		if w.cipher == nil && len(m.Body) >= maxJoined {
			w.joined = appendHeader(w.joined, 0, len(m.Body))
			endPart()
			w.rest = append(w.rest, m.Body)
		} else if m.Two {
			w.join(header{}, m.Body)
		}
	}
	endPart()

	w.buffers = w.rest
	switch {
	case len(batch[len(batch)-1].Body) > peering.MaxFrame: // a large message ends its batch
		w.err = w.writePieces()
	case len(w.rest) == 1: // cheaper than writev
		_, w.err = w.tcp.Write(w.rest[0])
	default:
		_, w.err = w.rest.WriteTo(w.tcp)
	}
	return w.err
}

// writePieces writes rest, and tells the session of each piece. A client gets each reply as one frame,
// which can take so long that the session would otherwise take the client for stalled.
func (w *writer) writePieces() error {
	defer clear(w.rest) // do not keep bodies alive
	for _, buffer := range w.rest {
		for piece := range slices.Chunk(buffer, pieceSize) {
			if _, err := w.tcp.Write(piece); err != nil {
				return err
			}
			w.session.Progressed()
		}
	}
	return nil
}

// join appends a frame with its header to joined.
func (w *writer) join(h header, frame []byte) {
	if w.cipher != nil {
		w.joined = w.cipher.seal(w.joined, h.flags(sealedMore, sealedCommand), frame)
	} else {
		w.joined = append(appendHeader(w.joined, h.flags(flagMore, flagCommand), len(frame)), frame...)
	}
}

// flags returns the flag that applies to a frame, or 0.
func (h header) flags(more, command byte) byte {
	switch {
	case h.command:
		return command
	case h.more:
		return more
	}
	return 0
}
