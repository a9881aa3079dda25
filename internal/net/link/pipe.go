package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// DefaultMaxQueue is the limit of a pipe's queue when PipeConfig.MaxQueue is 0.
const DefaultMaxQueue = 64 << 20

// PipeConfig configures a pipe. Dial and Route are required.
type PipeConfig struct {
	PeerConfig
	// Route is the route of all frames.
	Route Route
	// OnUp is called for each new connection, before anything is sent over it, with its remote
	// address and the node there. It may be nil. The pipe's goroutine calls it, without locks held.
	// Neither OnUp nor OnDown may call Close.
	OnUp func(addr string, other Identity)
	// MaxQueue limits the bytes that are queued or being written; 0 means
	// DefaultMaxQueue. A single frame may exceed it when nothing else is queued.
	MaxQueue int
}

// Pipe is the sending half of the communication between two members: it keeps up a connection, and
// sends frames over it in order, without making the sender wait for the peer. Frames that are
// queued when a connection fails are lost, which Raft tolerates. Its methods are safe for
// concurrent use.
type Pipe struct {
	cfg    PipeConfig
	conn   *PeerConn
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine has ended
	wake   chan struct{} // capacity 1: frames were queued

	mu     sync.Mutex   // guards the fields below
	writer *frameWriter // to the connection, nil without one
	frames []queuedFrame
	queued int // bytes in frames that are queued or being written
}

type queuedFrame struct {
	kind Kind
	body []byte
}

// size returns the memory that the frame occupies, roughly.
func (f queuedFrame) size() int { return len(f.body) + 64 }

// NewPipe starts a pipe. It begins to dial at once.
func NewPipe(cfg PipeConfig) *Pipe {
	cfg.MaxQueue = cmp.Or(cfg.MaxQueue, DefaultMaxQueue)
	ctx, cancel := context.WithCancel(context.Background())
	p := &Pipe{
		cfg:    cfg,
		conn:   NewPeerConn(cfg.PeerConfig),
		cancel: cancel,
		done:   make(chan struct{}),
		wake:   make(chan struct{}, 1),
	}

	go func() {
		defer close(p.done)
		p.conn.Run(ctx, PeerUser{Serve: p.carry, Beat: p.beat})
	}()
	return p
}

// Close closes the connection, drops what is queued, and waits for the pipe's goroutine.
func (p *Pipe) Close() {
	p.cancel()
	<-p.done
}

// Up reports whether there is a connection.
func (p *Pipe) Up() bool { return p.currentWriter() != nil }

// Queued returns the memory in frames that are queued or being written.
func (p *Pipe) Queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queued
}

// Nudge makes a pipe that is waiting to redial dial at once, because the peer was seen alive.
func (p *Pipe) Nudge() { p.conn.Nudge() }

// Send queues a frame, and writes it if it is small and the socket idle. It does not wait for the
// peer. It returns false, and drops the frame, without a connection, when the queue is full, or
// when the body is over MaxBody. A frame that was accepted is still lost if the connection fails.
//
// The body must not be changed afterwards. The pipe does not change it either, so that several
// pipes can share it.
func (p *Pipe) Send(kind Kind, body []byte) bool {
	f := queuedFrame{kind, body}
	p.mu.Lock()
	w := p.writer
	if w == nil || len(body) > MaxBody || p.queued > 0 && p.queued+f.size() > p.cfg.MaxQueue {
		p.mu.Unlock()
		return false
	}
	first := len(p.frames) == 0
	p.frames = append(p.frames, f)
	p.queued += f.size()
	p.mu.Unlock()
	if first && !(len(body) <= directSize && w.writeDirectly()) {
		wakeup.Signal(p.wake)
	}
	return true
}

// Renew replaces the connection, because the peer's process was replaced. Without a connection it
// is a Nudge.
func (p *Pipe) Renew() {
	w := p.currentWriter()
	p.Nudge()
	if w != nil {
		w.fail(errRestarted)
		HangUp(w.conn) // ends a write that is blocked
	}
}

var errRestarted = errors.New("link: the peer was restarted")

// carry sends what is queued over conn until that fails or ctx ends.
func (p *Pipe) carry(ctx context.Context, conn net.Conn, other Identity) error {
	stop := context.AfterFunc(ctx, func() { HangUp(conn) }) // ends a write that is blocked
	defer stop()

	w := newFrameWriter(p, conn)
	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() { w.fail(readEnd(conn)) })

	w.mu.Lock() // nothing is sent before OnUp returns
	p.setWriter(w)
	if p.cfg.OnUp != nil {
		p.cfg.OnUp(conn.RemoteAddr().String(), other)
	}
	w.mu.Unlock()

	err := p.pump(ctx, w)
	HangUp(conn)

	w.mu.Lock() // a sender may be writing
	p.setWriter(nil)
	w.mu.Unlock()
	return err
}

// beat sends an empty frame on the current connection.
func (p *Pipe) beat() {
	if w := p.currentWriter(); w != nil {
		w.beat()
	}
}

func (p *Pipe) currentWriter() *frameWriter {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writer
}

// readEnd waits for the end of a connection on which nothing is to be received.
func readEnd(conn net.Conn) error {
	n, err := conn.Read(make([]byte, 1))
	if n > 0 {
		return errors.New("link: unexpected data from the peer")
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("link: the peer closed the connection: %w", err)
	}
	return err
}

// HangUp closes conn at once. The Close of a TLS connection can take seconds.
func HangUp(conn net.Conn) {
	if secured, ok := conn.(interface{ NetConn() net.Conn }); ok {
		secured.NetConn().Close()
	}
	conn.Close()
}

// setWriter begins the use of a connection, or with nil ends it and drops the queue.
func (p *Pipe) setWriter(w *frameWriter) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.writer, p.frames, p.queued = w, nil, 0
}

// pump writes the queue to a connection until that fails or the pipe is closed.
func (p *Pipe) pump(ctx context.Context, w *frameWriter) error {
	for {
		select {
		case <-p.wake:
			w.writeQueue()
		case err := <-w.failed:
			return err
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// take returns the queue for w to write, unless it has more than limit bytes or another connection
// is in use.
func (p *Pipe) take(w *frameWriter, limit int) (frames []queuedFrame, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.writer != w || p.queued > limit {
		return nil, false
	}
	frames, p.frames, w.frames = p.frames, w.frames, nil
	return frames, true
}

// release makes room in the queue for a frame that was written or lost.
func (p *Pipe) release(f queuedFrame) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.queued -= f.size()
}
