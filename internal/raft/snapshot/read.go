package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith/internal/base/disk"
)

// Reader reads the content of a snapshot. Read returns only verified content, and io.EOF only if it
// was complete. It is not safe for concurrent use.
type Reader struct {
	source
	rest  []byte // of the current block
	err   error
	close func() error
}

// OpenLatest opens the newest snapshot in dir without changing the directory. The file must have the
// given version; versions 1 and 2 differ only in their content. The error matches os.ErrNotExist if
// there is no snapshot.
func OpenLatest(fs disk.FS, dir string, version uint32) (*Reader, Meta, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, Meta{}, fmt.Errorf("snapshot: %w", err)
	}

	for _, name := range slices.Backward(names) { // sorted, and so in the order of indexes
		m, ok := parseName(name)
		if !ok {
			continue
		}

		f, err := fs.Open(filepath.Join(dir, name))
		if err != nil {
			return nil, m, fmt.Errorf("snapshot: %w", err)
		}
		if m.Size, err = f.Size(); err != nil {
			return nil, m, errors.Join(fmt.Errorf("snapshot: %w", err), f.Close())
		}
		return &Reader{f: f, m: m, version: version, close: f.Close}, m, nil
	}
	return nil, Meta{}, fmt.Errorf("snapshot: none in %s: %w", dir, os.ErrNotExist)
}

// Read implements io.Reader. It returns a *DamageError if the file is damaged, and an error that
// wraps [ErrVersion] if another release wrote it.
func (r *Reader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 && len(p) > 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// Close ends reading. A second Close returns os.ErrClosed.
func (r *Reader) Close() error { return r.close() }

// source reads the blocks of a snapshot's file.
type source struct {
	f        disk.File
	m        Meta
	version  uint32 // the version that the file must have
	received bool
	offset   int64 // of the next block; 0 before the header
	block    []byte
	total    uint64
	sum      uint32
}

// next returns the data of the next block, valid until the next call, and io.EOF after a valid trailer.
func (s *source) next() ([]byte, error) {
	if s.offset == 0 {
		head, err := s.take(headerBytes)
		if err != nil {
			return nil, err
		}
		sum, what, err := parseHeader(head, s.version, s.m)
		switch {
		case err != nil:
			return nil, fmt.Errorf("snapshot: %s: %w", s.f.Name(), err)
		case what != "":
			return nil, s.damage(what)
		}
		s.offset, s.sum = int64(headerBytes), sum
	}
	prefix, err := s.take(prefixBytes)
	if err != nil {
		return nil, err
	}
	length := int(binary.LittleEndian.Uint32(prefix))
	if length < 0 || length > maxBlock {
		return nil, s.damage(fmt.Sprintf("invalid block length %d", length))
	}
	whole := prefixBytes + length
	if length == 0 {
		whole = trailerBytes
	}
	b, err := s.take(whole)
	if err != nil {
		return nil, err
	}
	sum := extend(s.sum, b[:4], b[prefixBytes:])
	if sum != binary.LittleEndian.Uint32(b[4:]) {
		return nil, s.damage("the checksum is wrong")
	}
	if length == 0 {
		return nil, s.finish(b)
	}
	s.offset += int64(whole)
	s.total += uint64(length)
	s.sum = sum
	return b[prefixBytes:], nil
}

// finish checks the trailer and returns io.EOF.
func (s *source) finish(trailer []byte) error {
	if total := binary.LittleEndian.Uint64(trailer[prefixBytes:]); total != s.total {
		return s.damage(fmt.Sprintf("the blocks hold %d bytes, the trailer says %d", s.total, total))
	}
	if end := s.offset + trailerBytes; end != s.m.Size {
		return s.damage(fmt.Sprintf("the snapshot ends at %d, the file at %d", end, s.m.Size))
	}
	return io.EOF
}

// take reads n bytes from the offset on.
func (s *source) take(n int) ([]byte, error) {
	if int64(n) > s.m.Size-s.offset {
		return nil, s.damage(fmt.Sprintf("the file ends at %d, within this block", s.m.Size))
	}
	s.block = slices.Grow(s.block[:0], n)[:n]
	read, err := s.f.ReadAt(s.block, s.offset)
	switch {
	case read == n:
		return s.block, nil
	case errors.Is(err, io.EOF):
		return nil, s.damage(fmt.Sprintf("the file ends at %d, within this block", s.offset+int64(read)))
	}
	return nil, fmt.Errorf("snapshot: %w", err)
}

func (s *source) damage(what string) error {
	return &DamageError{File: s.f.Name(), Offset: s.offset, What: what, received: s.received}
}
