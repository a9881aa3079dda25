package snapshot

import (
	"encoding/binary"
	"io"
	"sync"
)

// encoder turns content into the bytes of a file.
type encoder struct {
	emit  func([]byte) error
	err   error  // the first error of emit
	block []byte // the prefix of a block, and data not yet written
	total uint64
	sum   uint32
}

func newEncoder(index, term uint64, emit func([]byte) error) *encoder {
	head, sum := header(index, term)
	return &encoder{emit: emit, err: emit(head), block: make([]byte, prefixBytes, prefixBytes+maxBlock), sum: sum}
}

// Write implements io.Writer.
func (e *encoder) Write(p []byte) (n int, err error) {
	for n < len(p) && e.err == nil {
		take := min(len(p)-n, cap(e.block)-len(e.block))
		e.block = append(e.block, p[n:n+take]...)
		n += take
		if len(e.block) == cap(e.block) {
			e.flush()
		}
	}
	return n, e.err
}

func (e *encoder) flush() {
	length := len(e.block) - prefixBytes
	if length == 0 || e.err != nil {
		return
	}
	e.total += uint64(length)
	e.sum = putPrefix(e.block, length, e.sum)
	e.err = e.emit(e.block)
	e.block = e.block[:prefixBytes]
}

func (e *encoder) finish() {
	if e.flush(); e.err == nil {
		trailer := binary.LittleEndian.AppendUint64(make([]byte, prefixBytes), e.total)
		putPrefix(trailer, 0, e.sum)
		e.err = e.emit(trailer)
	}
}

// Stream is like [Store.Raw], for a snapshot that is not on disk. It calls content.WriteTo twice,
// and both calls must write the same bytes. Stream blocks during the first call, and returns that
// call's error. The caller must close the result.
func Stream(m Meta, content io.WriterTo) (io.ReadCloser, int64, error) {
	size, err := content.WriteTo(io.Discard)
	if err != nil {
		return nil, 0, err
	}
	size += (size+maxBlock-1)/maxBlock*prefixBytes + int64(headerBytes+trailerBytes)

	r, w := io.Pipe()
	s := &stream{PipeReader: r}
	s.writing.Go(func() {
		e := newEncoder(m.Index, m.Term, func(p []byte) error {
			_, err := w.Write(p)
			return err
		})
		_, err := content.WriteTo(e)
		if err == nil {
			e.finish()
		}
		w.CloseWithError(err)
	})
	return s, size, nil
}

type stream struct {
	*io.PipeReader
	writing sync.WaitGroup
}

// Close implements io.Closer.
func (s *stream) Close() error {
	defer s.writing.Wait()
	return s.PipeReader.Close()
}
