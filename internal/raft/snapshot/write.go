package snapshot

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/internal/base/disk"
	"github.com/kith-go/kith/internal/base/wakeup"
)

// Create begins a snapshot of the state after the entry with that index and term. The caller must
// call Commit or Abort.
func (s *Store) Create(index, term uint64) (*Writer, error) {
	d, err := s.draft(index, term)
	if err != nil {
		return nil, err
	}
	w := &Writer{d: d, blocks: newEncoder(index, term, d.write)}
	if err := w.blocks.err; err != nil {
		d.abort()
		return nil, err
	}
	return w, nil
}

// Writer writes the content of a snapshot. It is not safe for concurrent use.
type Writer struct {
	d      *draft
	blocks *encoder
}

// Write adds content. After an error the snapshot cannot be committed.
func (w *Writer) Write(p []byte) (n int, err error) {
	if w.d.err != nil {
		return 0, w.d.err
	}
	return w.blocks.Write(p)
}

// Commit makes the snapshot durable, and then visible to the methods of Store. If the directory cannot be synced,
// Commit fails and the snapshot may still be there after a restart. Later calls return os.ErrClosed.
func (w *Writer) Commit() error {
	w.blocks.finish()
	return w.d.commit() // returns the first error of a write, if any
}

// Abort removes the snapshot. After Commit it does nothing.
func (w *Writer) Abort() { w.d.abort() }

// Receive begins to receive a snapshot's file, which another node reads with [Store.Raw]. m is that
// node's description of it.
func (s *Store) Receive(m Meta) (*Receiver, error) {
	if m.Size < int64(headerBytes+trailerBytes) {
		return nil, fmt.Errorf("snapshot: invalid file length %d", m.Size)
	}
	d, err := s.draft(m.Index, m.Term)
	if err != nil {
		return nil, err
	}
	r := &Receiver{d: d, m: m, grown: make(chan struct{}, 1), ended: make(chan struct{})}
	r.content = &Reader{f: arriving{d.f, r}, m: m, version: version, received: true}
	return r, nil
}

// Receiver receives a snapshot's file. It is not safe for concurrent use, except that another goroutine may read Content.
type Receiver struct {
	d       *draft
	m       Meta
	content *Reader

	written atomic.Int64  // bytes
	grown   chan struct{} // has a token after a write
	ended   chan struct{} // closed when nothing more is written
	end     sync.Once
}

// arriving is the file of a Receiver. It waits for the bytes that are still to come.
type arriving struct {
	disk.File
	r *Receiver
}

// ReadAt implements io.ReaderAt.
func (a arriving) ReadAt(p []byte, offset int64) (int, error) {
	for a.r.written.Load() < offset+int64(len(p)) {
		select {
		case <-a.r.grown:
			continue
		case <-a.r.ended:
		}
		break
	}
	return a.File.ReadAt(p, offset)
}

// Write appends to the file. It fails if the file becomes longer than announced.
func (r *Receiver) Write(p []byte) (int, error) {
	if r.d.err == nil && r.d.m.Size+int64(len(p)) > r.m.Size {
		r.d.err = r.damage("the file is longer than announced")
	}
	if err := r.d.write(p); err != nil {
		return 0, err
	}
	r.written.Add(int64(len(p)))
	wakeup.Signal(r.grown)
	return len(p), nil
}

// Content returns a [Reader] of the snapshot's content, so that the state can be restored before
// Commit. All calls return the same Reader. Reads wait for data that has not arrived yet, until
// Commit or Abort.
func (r *Receiver) Content() io.Reader { return r.content }

// Commit verifies what was not read from Content yet, and then does the same as [Writer.Commit]. It
// returns a *DamageError if the file is damaged.
func (r *Receiver) Commit() error {
	if r.d.err == nil && r.d.m.Size < r.m.Size {
		r.d.err = r.damage(fmt.Sprintf("the file is shorter than announced: %d bytes expected", r.m.Size))
	}
	r.stop()
	if r.d.err == nil {
		_, r.d.err = io.Copy(io.Discard, r.content)
	}
	return r.d.commit()
}

// Abort removes the file, and ends reading Content. After Commit it does nothing.
func (r *Receiver) Abort() {
	r.stop()
	r.d.abort()
}

func (r *Receiver) stop() { r.end.Do(func() { close(r.ended) }) }

func (r *Receiver) damage(what string) error {
	return &DamageError{File: r.d.f.Name(), Offset: r.d.m.Size, What: what, received: true}
}
