package consensus

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/wakeup"
)

// An observer gets the committed entries from the leader, on a second connection, and a snapshot if
// the log does not go back far enough. It sends its proposals and interests there. Each feed has a
// goroutine that reads the log at the observer's speed: nothing is queued for it, and the Raft loop
// never waits for it. The feeds end when the leader loses its leadership.

// feed is the sending side of such a connection.
type feed struct {
	source *member // of which it uses only what is safe without raftMu
	conn   *duplex
	wake   chan struct{}
	has    atomic.Uint64 // the index that the observer has, or is about to receive in a snapshot

	// The fields below belong to the Raft loop.
	interests interests
	offered   uint64 // the applied index at the last wake-up

	// body and frame belong to the feed's goroutine.
	body, frame []byte
}

// serveFeed returns when the connection has ended.
func (s *servedObservers) serveFeed(d *duplex, request feedRequest) error {
	if s.Feature() < state.ObserverFeature {
		return ErrNoObservers // its registration would halt members (S9)
	}

	f := &feed{source: s.member, conn: d, wake: make(chan struct{}, 1)}
	f.has.Store(request.Index)
	s.inbox.do(func() {
		if s.member.leader == nil {
			d.fail(errHungUp) // the observer is about to learn who leads
			return
		}
		s.member.leader.startFeed(f, request)
	})
	defer s.inbox.do(func() { s.member.ifLeading(func(l *leader) { l.removeFeed(request.Observer, f) }) })

	d.silence = 0 // the connection by which it is attached shows whether it lives
	return d.readAll(func(kind link.Kind, body []byte) error {
		if kind != link.KindPropose && kind != link.KindInterests && kind != link.KindRenew {
			return nil
		}
		if err := s.member.accept(kind, body, request.Observer); err != nil {
			return fmt.Errorf("%w: %w", errFrame, err)
		}
		s.tryProcess()
		return nil
	})
}

// startFeed begins to feed an observer, in place of its former feed.
func (l *leader) startFeed(f *feed, request feedRequest) {
	l.endFeed(request.Observer)
	l.feeds[request.Observer] = f
	l.wg.Go(func() { f.conn.fail(f.run(request)) })
}

// endFeed closes the connection of an observer's feed, if it has one.
func (l *leader) endFeed(observer uint64) {
	if f := l.feeds[observer]; f != nil {
		f.conn.fail(errHungUp)
	}
}

func (l *leader) removeFeed(observer uint64, f *feed) {
	f.interests.clear()
	if l.feeds[observer] == f {
		delete(l.feeds, observer)
	}
}

// offer wakes the feed if the observer lacks something. It belongs to the Raft loop.
func (f *feed) offer(applied uint64) {
	if f.offered < applied {
		f.offered = applied
		wakeup.Signal(f.wake)
	}
}

// run writes to the connection until that fails.
func (f *feed) run(request feedRequest) error {
	idle := time.NewTimer(timeouts.Ping)
	defer idle.Stop()

	for continues := false; ; {
		var err error
		switch applied := f.source.lastApplied.Load(); {
		case continues:
			err = f.sendEntries(applied)
		case request.Index <= applied:
			continues = true
			if term, _ := f.source.store.Log().Term(request.Index); request.Index == 0 || term != request.Term {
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

func (f *feed) write(kind link.Kind, body []byte) error {
	f.frame = link.AppendFrame(f.frame[:0], f.conn.route, kind, body)
	return f.conn.write(f.frame)
}

// sendEntries sends what the observer lacks up to an index.
func (f *feed) sendEntries(upTo uint64) error {
	defer func() { f.body, f.frame = reuse(f.body), reuse(f.frame) }()

	for f.has.Load() < upTo {
		entries, err := f.source.store.Log().Entries(f.has.Load()+1, upTo+1, chunkBytes)
		switch {
		case errors.Is(err, raft.ErrCompacted):
			err = f.sendSnapshot()
		case err == nil:
			f.body = appendEntries(f.body[:0], entries)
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
func (f *feed) sendSnapshot() error {
	defer func() { f.frame = nil }()

	turn, err := f.source.transfers.turns.await(f.conn.ctx, func() error { return f.write(link.KindBeat, nil) })
	if err != nil {
		return err
	}
	defer turn.end()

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
	feed *feed
	turn *turn
}

func (w chunkWriter) Write(p []byte) (int, error) {
	for rest := p; len(rest) > 0; {
		chunk := rest[:min(len(rest), chunkBytes)]
		if err := w.feed.write(link.KindSnapshot, chunk); err != nil {
			return len(p) - len(rest), err
		}
		w.turn.progress(len(chunk))
		rest = rest[len(chunk):]
	}
	return len(p), nil
}
