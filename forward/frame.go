package forward

import (
	"encoding/binary"
	"errors"
	"io"
	"sync"
)

// frameKind is the first byte of a frame. The length of the payload follows, in four bytes,
// big-endian. Later releases may add fields at the end of a payload. The entry is the node that the
// client is connected to.
type frameKind byte

const (
	frameAdmitted      frameKind = 1 + iota // to the entry, without a payload; a refusal resets the stream instead
	frameRequest                            // from the entry: see encoder.request
	frameData                               // both ways: a part of a body
	frameEnd                                // both ways: the end of a body, and the trailers
	frameBodyError                          // from the entry: a bodyFailure
	frameContinue                           // to the entry, as are the rest: the handler reads a body that waits
	frameStatus                             // the status, 0 for the default, and all headers
	frameFlush                              // no payload
	frameReadDeadline                       // nanoseconds from now, 0 for none
	frameWriteDeadline                      // the same
	frameHijack                             // no payload; plain bytes follow, both ways
	frameAbort                              // no payload
	frameAbandon                            // no payload: the handler no longer waits for a paced body
)

const (
	frameHead  = 5
	maxPayload = 16 << 20
	bufferSize = 32 << 10
)

var errMalformed = errors.New("malformed frame")

// frameReader reads frames, and nothing beyond them.
type frameReader struct {
	r    io.Reader
	head [frameHead]byte
	left int // unread bytes of the payload
}

// next begins the next frame.
func (f *frameReader) next() (frameKind, error) {
	if f.left > 0 {
		if _, err := io.Copy(io.Discard, f); err != nil {
			return 0, err
		}
	}
	if _, err := io.ReadFull(f.r, f.head[:]); err != nil {
		return 0, unexpected(err)
	}

	size := binary.BigEndian.Uint32(f.head[1:])
	if size > maxPayload {
		return 0, errMalformed
	}
	f.left = int(size)
	return frameKind(f.head[0]), nil
}

// Read reads the payload.
func (f *frameReader) Read(p []byte) (int, error) {
	if f.left == 0 {
		return 0, io.EOF
	}

	n, err := f.r.Read(p[:min(len(p), f.left)])
	f.left -= n
	return n, unexpected(err)
}

// fields reads the whole payload.
func (f *frameReader) fields() decoder {
	payload := make([]byte, f.left)
	if _, err := io.ReadFull(f, payload); err != nil {
		return decoder{err: err}
	}
	return decoder{rest: string(payload)}
}

func unexpected(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// bufferPool has encoders with room for bufferSize bytes. An idle request holds no encoder.
type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) get() *encoder {
	if e, ok := p.pool.Get().(*encoder); ok {
		return e
	}
	return &encoder{data: make([]byte, 0, bufferSize)}
}

func (p *bufferPool) put(e *encoder) {
	if cap(e.data) <= 2*bufferSize {
		e.data = e.data[:0]
		p.pool.Put(e)
	}
}
