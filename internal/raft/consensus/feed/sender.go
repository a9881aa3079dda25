// Package feed carries the committed log to observers (S20).
//
// An observer gets the committed entries from the leader, on a second connection, and a snapshot if
// the log does not go back far enough. The observer sends its proposals and interests on the same
// connection. Each feed has a goroutine that reads the log at the observer's speed: nothing is
// queued for the observer, and the Raft loop never waits for it. The feeds end when the leader
// loses its leadership.
package feed

import (
	"bufio"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
)

// chunkBytes limits the size of a frame with entries or snapshot data, and the size of one write.
const chunkBytes = 256 << 10

// Source is what a feed reads. All of it must be safe for concurrent use.
type Source struct {
	Log raft.Storage
	// Applied returns the index up to which Log may be sent.
	Applied func() uint64
	// Snapshot returns a copy of the state.
	Snapshot func(context.Context) (*state.Snapshot, error)
	Turns    Turns
}

// Sender is the sending side of a feed.
type Sender struct {
	source  Source
	conn    *Conn
	request Request
	wake    chan struct{}
	has     atomic.Uint64

	offered     uint64 // the applied index at the last wake-up; belongs to the caller of Offer
	body, frame []byte // belong to Run
}

// NewSender returns a sender that answers a request on conn.
func NewSender(source Source, conn *Conn, request Request) *Sender {
	f := &Sender{source: source, conn: conn, request: request, wake: make(chan struct{}, 1)}
	f.has.Store(request.Index)
	return f
}

// Has returns the index that the observer has, or is about to receive in a snapshot. It is safe for
// concurrent use.
func (f *Sender) Has() uint64 { return f.has.Load() }

// Offer wakes the feed if the observer lacks something. It does not block. Its calls must not
// overlap.
func (f *Sender) Offer(applied uint64) {
	if f.offered < applied {
		f.offered = applied
		wakeup.Signal(f.wake)
	}
}

// Run writes to the connection until that fails, and returns the reason.
func (f *Sender) Run() error {
	idle := time.NewTimer(timeouts.Ping)
	defer idle.Stop()

	for continues := false; ; {
		var err error
		switch applied := f.source.Applied(); {
		case continues:
			err = f.sendEntries(applied)
		case f.request.Index <= applied:
			continues = true
			if term, _ := f.source.Log.Term(f.request.Index); f.request.Index == 0 || term != f.request.Term {
				err = f.sendSnapshot()
			} else {
				err = f.sendEntries(applied)
			}
		}
		if err != nil {
			return err
		}

		idle.Reset(timeouts.Ping)
		select {
		case <-f.wake:
		case <-idle.C:
			err = f.write(link.KindBeat, nil)
		case <-f.conn.ctx.Done():
			err = context.Cause(f.conn.ctx)
		}
		if err != nil {
			return err
		}
	}
}

func (f *Sender) write(kind link.Kind, body []byte) error {
	f.frame = link.AppendFrame(f.frame[:0], f.conn.route, kind, body)
	return f.conn.writeEncoded(f.frame)
}

// sendEntries sends what the observer lacks up to an index.
func (f *Sender) sendEntries(upTo uint64) error {
	defer func() { f.body, f.frame = reuse(f.body), reuse(f.frame) }()

	for f.has.Load() < upTo {
		entries, err := f.source.Log.Entries(f.has.Load()+1, upTo+1, chunkBytes)
		switch {
		case errors.Is(err, raft.ErrCompacted):
			err = f.sendSnapshot()
		case err == nil:
			f.body = AppendEntries(f.body[:0], entries)
			f.has.Add(uint64(len(entries)))
			err = f.write(link.KindEntries, f.body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendSnapshot sends the state in memory, in chunks and then an empty frame.
func (f *Sender) sendSnapshot() error {
	defer func() { f.frame = nil }()

	turn, err := f.source.Turns.Await(f.conn.ctx, func() error { return f.write(link.KindBeat, nil) })
	if err != nil {
		return err
	}
	defer turn.End()

	copied, err := f.source.Snapshot(f.conn.ctx)
	if err != nil {
		return err
	}
	f.has.Store(copied.Index())

	chunks := bufio.NewWriterSize(chunkWriter{f, turn}, chunkBytes/4)
	if _, err := copied.WriteTo(chunks); err != nil {
		return err
	}
	if err := chunks.Flush(); err != nil {
		return err
	}
	return f.write(link.KindSnapshot, nil)
}

// chunkWriter writes parts of a snapshot as frames.
type chunkWriter struct {
	feed *Sender
	turn *Turn
}

func (w chunkWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		chunk := rest[:min(len(rest), chunkBytes)]
		if err := w.feed.write(link.KindSnapshot, chunk); err != nil {
			return len(p) - len(rest), err
		}
		w.turn.Progress(len(chunk))
		rest = rest[len(chunk):]
	}
	return len(p), nil
}
