package zmtp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/kith-go/kith/transport"
)

// Flags of a frame; see ZeroMQ RFC 37.
const (
	flagMore    = 1
	flagLong    = 2
	flagCommand = 4
)

const (
	maxHeader = 9
	// maxBuffer limits the read buffer, and so the memory of a connection that has not authenticated.
	maxBuffer = 32 << 10
	// maxSealedBuffer is the limit for encrypted frames, which are read whole before decryption.
	maxSealedBuffer = 128 << 10
	minBuffer       = 1 << 10
	// maxCommand limits the size of a command. The commands of a handshake have about 300 bytes.
	maxCommand = 4 << 10
)

var errProtocol = errors.New("zmtp: protocol error")

// appendHeader appends the header of a frame with size bytes.
func appendHeader(dst []byte, flags byte, size int) []byte {
	if size < 256 {
		return append(dst, flags, byte(size))
	}
	return binary.BigEndian.AppendUint64(append(dst, flags|flagLong), uint64(size))
}

// prependHeader writes a header in front of the frame buf[at:], and returns the offset of the
// header.
func prependHeader(buf []byte, at int, flags byte) []byte {
	var header [maxHeader]byte
	h := appendHeader(header[:0], flags, len(buf)-at)
	copy(buf[at-len(h):], h)
	return buf[at-len(h):]
}

// header is a frame's header.
type header struct {
	more, command bool
	size          int
}

// reader reads frames through a buffer that grows with the traffic.
type reader struct {
	src        io.Reader
	limit      int // the maximum size of buf
	buf        []byte
	begin, end int // buf[begin:end] has not been consumed yet
}

// fill reads until n bytes are buffered; n is at most the limit.
func (r *reader) fill(n int) error {
	for r.end-r.begin < n {
		switch {
		case r.begin == r.end:
			r.begin, r.end = 0, 0
		case r.begin+n > len(r.buf):
			r.end = copy(r.buf, r.buf[r.begin:r.end])
			r.begin = 0
		}
		if n > len(r.buf) {
			r.grow(n)
		}
		got, err := r.src.Read(r.buf[r.end:])
		if r.end += got; r.end == len(r.buf) && r.end < r.limit {
			r.grow(r.end + 1) // more data is probably waiting
		}
		if err != nil && r.end-r.begin < n {
			if err == io.EOF && r.end > r.begin {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
	}
	return nil
}

// buffered returns the bytes that have not been consumed. They are valid until the next read.
func (r *reader) buffered() []byte { return r.buf[r.begin:r.end] }

func (r *reader) grow(n int) {
	size := max(len(r.buf), minBuffer)
	for size < n {
		size *= 2
	}
	larger := make([]byte, size)
	r.end = copy(larger, r.buf[r.begin:r.end])
	r.begin, r.buf = 0, larger
}

// header reads the header of the next frame.
func (r *reader) header() (h header, err error) {
	if err := r.fill(2); err != nil {
		return h, err
	}
	flags, n := r.buf[r.begin], 2
	if flags&^(flagMore|flagLong|flagCommand) != 0 || flags&(flagMore|flagCommand) == flagMore|flagCommand {
		return h, fmt.Errorf("%w: frame with flags %#x", errProtocol, flags)
	}
	size := uint64(r.buf[r.begin+1])
	if flags&flagLong != 0 {
		n = maxHeader
		if err := r.fill(n); err != nil {
			return h, err
		}
		size = binary.BigEndian.Uint64(r.buf[r.begin+1:])
	}
	r.begin += n
	if size > uint64(maxFrame) {
		return h, fmt.Errorf("%w: %w: frame of %d bytes, the limit is %d", errProtocol, transport.ErrTooLarge, size, maxFrame)
	}
	return header{more: flags&flagMore != 0, command: flags&flagCommand != 0, size: int(size)}, nil
}

// take reads n bytes. They are valid until the next call of a method.
func (r *reader) take(n int) ([]byte, error) {
	if n > r.limit {
		b := make([]byte, n)
		return b, r.read(b)
	}
	if err := r.fill(n); err != nil {
		return nil, err
	}
	r.begin += n
	return r.buf[r.begin-n : r.begin], nil
}

// read fills b. Bytes that are not buffered yet are read directly into b.
func (r *reader) read(b []byte) error {
	n := copy(b, r.buf[r.begin:r.end])
	r.begin += n
	if n == len(b) {
		return nil
	}
	_, err := io.ReadFull(r.src, b[n:])
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return err
}

// skip drops n bytes.
func (r *reader) skip(n int) error {
	for n > 0 {
		part := min(n, r.limit)
		if _, err := r.take(part); err != nil {
			return err
		}
		n -= part
	}
	return nil
}

// command reads a command of the handshake.
func (r *reader) command() (name string, data []byte, err error) {
	h, err := r.header()
	if err != nil {
		return "", nil, err
	}
	if !h.command || h.size > maxCommand {
		return "", nil, fmt.Errorf("%w: not a command, or one of %d bytes", errProtocol, h.size)
	}
	body, err := r.take(h.size)
	if err != nil {
		return "", nil, err
	}
	return cutCommand(body)
}

func cutCommand(body []byte) (name string, data []byte, err error) {
	if len(body) == 0 || len(body) < 1+int(body[0]) {
		return "", nil, fmt.Errorf("%w: truncated command", errProtocol)
	}
	n := 1 + int(body[0])
	return string(body[1:n]), body[n:], nil
}

// appendCommand appends a command as a frame.
func appendCommand(dst []byte, name string, data ...[]byte) []byte {
	size := 1 + len(name)
	for _, d := range data {
		size += len(d)
	}
	dst = append(append(appendHeader(dst, flagCommand, size), byte(len(name))), name...)
	for _, d := range data {
		dst = append(dst, d...)
	}
	return dst
}
