package zmtp

import (
	"net"

	"github.com/kith-go/kith/transport/internal/peering"
)

// maxIdleMemory is how much memory for encryption a connection keeps.
const maxIdleMemory = 256 << 10

// writer writes the messages of a session.
type writer struct {
	tcp     net.Conn
	session *peering.Session
	cipher  *cipher // nil without a cluster key
	err     error   // of a write that may have been incomplete

	rest    net.Buffers // what is being written
	buffers net.Buffers // memory for rest
	headers []byte      // of second frames
	sealed  []byte
}

// flush writes all messages that the session has.
func (w *writer) flush() error {
	for batch := w.session.Next(); len(batch) > 0; batch = w.session.Next() {
		w.rest = w.buffers[:0]
		if w.cipher != nil {
			w.seal(batch)
		} else {
			w.frame(batch)
		}
		w.buffers = w.rest
		if len(w.rest) == 1 { // cheaper than writev
			_, w.err = w.tcp.Write(w.rest[0])
		} else {
			_, w.err = w.rest.WriteTo(w.tcp)
		}
		if w.err != nil {
			return w.err
		}
		w.session.Done(batch)
	}
	if cap(w.sealed) > maxIdleMemory {
		w.sealed, w.cipher.plaintext = nil, nil
		clear(w.buffers) // they refer to sealed
	}
	return nil
}

// frame adds headers to the messages, without copying them.
func (w *writer) frame(batch []peering.Message) {
	w.headers = w.headers[:0]
	if need := len(batch) * maxHeader; cap(w.headers) < need {
		w.headers = make([]byte, 0, need) // appending to it must not move it
	}
	for _, m := range batch {
		if envelope := appendEnvelope(nil, m.Envelope, nil); envelope != nil {
			w.rest = append(w.rest, envelope)
		}
		if !m.Two {
			flags := byte(0)
			if m.Command {
				flags = flagCommand
			}
			w.rest = append(w.rest, prependHeader(m.Frame, peering.Headroom, flags))
			continue
		}
		begin := len(w.headers)
		w.headers = appendHeader(w.headers, 0, len(m.Body))
		w.rest = append(w.rest, prependHeader(m.Frame, peering.Headroom, flagMore), w.headers[begin:], m.Body)
	}
}

// appendEnvelope appends the frames of an envelope, encrypted unless cipher is nil.
func appendEnvelope(dst []byte, e peering.Envelope, cipher *cipher) []byte {
	for _, frame := range e.Frames() {
		if cipher != nil {
			dst = cipher.seal(dst, sealedMore, frame)
		} else {
			dst = append(appendHeader(dst, flagMore, len(frame)), frame...)
		}
	}
	return dst
}

// seal encrypts the messages into one buffer.
func (w *writer) seal(batch []peering.Message) {
	w.sealed = w.sealed[:0]
	for _, m := range batch {
		w.sealed = appendEnvelope(w.sealed, m.Envelope, w.cipher)
		flags := byte(0)
		switch {
		case m.Command:
			flags = sealedCommand
		case m.Two:
			flags = sealedMore
		}
		if w.sealed = w.cipher.seal(w.sealed, flags, m.Frame[peering.Headroom:]); m.Two {
			w.sealed = w.cipher.seal(w.sealed, 0, m.Body)
		}
	}
	w.rest = append(w.rest, w.sealed)
}
