package feed

import (
	"encoding/binary"
	"errors"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kith-go/kith/internal/net/link"
)

// ErrFrame means that a frame is malformed or out of place.
var ErrFrame = errors.New("invalid frame")

// MaxInterests limits the names that a node can announce. A node with more names gets all changes
// at once.
const MaxInterests = 1 << 15

// Request asks for the entries after the one with this index and term. Index is 0 without a
// state.
type Request struct{ Observer, Index, Term uint64 }

// EncodeInterests returns the body of a frame: whether the names replace the former ones, and the
// names.
func EncodeInterests(replace bool, names []string) []byte {
	body := []byte{0}
	if replace {
		body[0] = 1
	}
	for _, name := range names {
		body = appendSized(body, name)
	}
	return body
}

// DecodeInterests reverses EncodeInterests, or returns ErrFrame.
func DecodeInterests(body []byte) (replace bool, names []string, err error) {
	f := fields{rest: body}
	replace = f.number() != 0
	for f.err == nil && len(f.rest) > 0 {
		names = append(names, string(f.sized()))
	}
	if len(names) > MaxInterests {
		return false, nil, ErrFrame
	}
	return replace, names, f.err
}

// AppendEntries encodes consecutive entries: the first index, then term, type, size and data of
// each.
func AppendEntries(dst []byte, entries []*pb.Entry) []byte {
	dst = binary.AppendUvarint(dst, entries[0].GetIndex())
	for _, e := range entries {
		dst = binary.AppendUvarint(dst, e.GetTerm())
		dst = binary.AppendUvarint(dst, uint64(e.GetType()))
		dst = appendSized(dst, e.GetData())
	}
	return dst
}

// DecodeEntries returns entries that share the memory of body.
func DecodeEntries(body []byte) (entries []*pb.Entry, err error) {
	f := fields{rest: body}
	for index := f.number(); f.err == nil && len(f.rest) > 0; index++ {
		term, kind := f.number(), pb.EntryType(f.number())
		entries = append(entries, &pb.Entry{Index: new(index), Term: &term, Type: &kind, Data: f.sized()})
	}
	return entries, f.err
}

func appendSized[T string | []byte](dst []byte, data T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(data))), data...)
}

// fields reads the body of a frame. After an error it returns zeros.
type fields struct {
	rest []byte
	err  error
}

func (f *fields) number() uint64 {
	value, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.rest, f.err = nil, ErrFrame
		return 0
	}
	f.rest = f.rest[n:]
	return value
}

func (f *fields) sized() []byte {
	size := f.number()
	if size > uint64(len(f.rest)) {
		f.rest, f.err = nil, ErrFrame
		return nil
	}
	data := f.rest[:size:size]
	f.rest = f.rest[size:]
	return data
}

// Snapshot returns a reader of the snapshot whose first chunk has just been read from the
// connection. Only the reader of the connection may use it.
func (c *Conn) Snapshot(first []byte) io.Reader {
	return &chunkReader{frames: c.frames, rest: first, ended: len(first) == 0}
}

// chunkReader reads a snapshot from frames, until an empty frame arrives.
type chunkReader struct {
	frames *link.FrameReader
	chunk  []byte // the last chunk; the next chunk reuses its memory
	rest   []byte
	ended  bool
}

func (c *chunkReader) Read(p []byte) (int, error) {
	for len(c.rest) == 0 {
		if c.ended {
			return 0, io.EOF
		}

		kind, chunk, err := c.frames.ReadInto(c.chunk)
		switch {
		case errors.Is(err, io.EOF):
			return 0, io.ErrUnexpectedEOF
		case err != nil:
			return 0, err
		case kind != link.KindSnapshot:
			return 0, ErrFrame
		}
		c.chunk, c.rest, c.ended = chunk, chunk, len(chunk) == 0
	}

	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}
