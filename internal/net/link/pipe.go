package link

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/internal/wakeup"
)

const (
	// DefaultMaxQueue is the limit of a pipe's queue when PipeConfig.MaxQueue is 0.
	DefaultMaxQueue = 64 << 20

	minBackoff = 20 * time.Millisecond
	maxBackoff = time.Second
)

// PipeConfig configures a pipe. Dial and Route are required.
type PipeConfig struct {
	// Dial opens a connection and does the handshake. It is called again and
	// again, until the pipe is closed; ctx ends with the pipe.
	Dial func(ctx context.Context) (net.Conn, error)
	// Route is that of all frames.
	Route Route
	// OnUp is called for each new connection, before anything is sent over it, and OnDown with the error of each
	// failed dial and each lost connection, except for one that was replaced because the peer answers on another one.
	// The pipe's goroutine calls them, without locks held. Neither may call Close. Either may be nil.
	OnUp   func()
	OnDown func(err error)
	// Relaxed, if not nil, reports whether a dead connection may go unnoticed for a few seconds.
	// Then it is checked less often. It must not block.
	Relaxed func() bool
	// MaxQueue limits the bytes that are queued or being written; 0 means
	// DefaultMaxQueue. A single frame may exceed it when nothing else is queued.
	MaxQueue int
	Log      *slog.Logger // nil means no log
}

// Pipe is the sending half of the communication between two members: it keeps up a connection, and sends frames over
// it in order, without making the sender wait for the peer. Frames that are queued when a connection fails are lost,
// which Raft tolerates. Its methods are safe for concurrent use.
type Pipe struct {
	cfg    PipeConfig
	log    *slog.Logger
	ctx    context.Context // ends with the pipe
	cancel context.CancelFunc
	done   chan struct{} // closed when the goroutine has ended
	wake   chan struct{} // capacity 1: frames were queued
	nudge  chan struct{} // capacity 1: dial now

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
	p := &Pipe{
		cfg:   cfg,
		log:   cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),
		done:  make(chan struct{}),
		wake:  make(chan struct{}, 1),
		nudge: make(chan struct{}, 1),
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	go p.run()
	return p
}

// Close closes the connection, drops what is queued, and waits for the pipe's goroutine.
func (p *Pipe) Close() {
	p.cancel()
	<-p.done
}

// Up reports whether there is a connection.
func (p *Pipe) Up() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.writer != nil
}

// Queued returns the memory in frames that are queued or being written.
func (p *Pipe) Queued() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.queued
}

// Nudge makes a pipe that waits before the next dial do so now, because the peer was seen alive.
func (p *Pipe) Nudge() { wakeup.Signal(p.nudge) }

// Send queues a frame, and writes it if it is small and the socket idle. It does not wait for the peer. It returns
// false, and drops the frame, without a connection, when the queue is full, or when the body is over MaxBody. A frame
// that was accepted is still lost if the connection fails.
//
// The body must not be changed afterwards. The pipe does not change it either, so that several pipes can share it.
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

// Renew replaces the connection, because the peer's process was replaced. Without a connection it is a Nudge.
func (p *Pipe) Renew() {
	p.mu.Lock()
	w := p.writer
	p.mu.Unlock()
	p.Nudge()
	if w != nil {
		w.fail(errReplaced)
		HangUp(w.conn) // ends a write that is blocked
	}
}

var errReplaced = errors.New("link: the peer was restarted")

func (p *Pipe) run() {
	defer close(p.done)
	backoff := retry.Backoff{Min: minBackoff, Max: maxBackoff}
	var next net.Conn // replaces a dead connection
	defer func() {
		if next != nil {
			HangUp(next)
		}
	}()
	for p.ctx.Err() == nil {
		conn, err := next, error(nil)
		if conn == nil {
			conn, err = p.dial(p.ctx)
		}
		next = nil
		lasted := false
		if err == nil {
			since := time.Now()
			next, err = p.carry(conn)
			lasted = time.Since(since) >= maxBackoff
		}
		if next != nil {
			p.log.Debug("the peer answers on another connection", "route", p.cfg.Route, "was", conn.RemoteAddr())
			continue
		}
		if p.ctx.Err() != nil {
			return
		}
		p.log.Debug("no connection to peer", "route", p.cfg.Route, "error", err)
		if p.cfg.OnDown != nil {
			p.cfg.OnDown(err)
		}
		// After an established connection ended, dial at once: a refusal proves a crash (S12, S15).
		if lasted || p.rest(retry.Jitter(backoff.Next())) {
			backoff.Reset()
		}
	}
}

// rest waits before the next dial, and reports whether a nudge ended that.
func (p *Pipe) rest(delay time.Duration) (nudged bool) {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.nudge:
		return true
	case <-p.ctx.Done():
	}
	return false
}

// carry sends what is queued over conn until that fails, and closes it. It may return another
// connection, to be used instead.
func (p *Pipe) carry(conn net.Conn) (next net.Conn, err error) {
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	stop := context.AfterFunc(p.ctx, func() { HangUp(conn) })
	w := newFrameWriter(p, conn)
	var watchers sync.WaitGroup
	watchers.Go(func() { w.fail(readEnd(conn)) })
	select {
	case <-p.nudge: // it is obsolete: the peer has answered
	default:
	}
	w.mu.Lock() // nothing is sent before OnUp returns
	p.setWriter(w)
	p.log.Debug("connected to peer", "route", p.cfg.Route, "addr", conn.RemoteAddr())
	if p.cfg.OnUp != nil {
		p.cfg.OnUp()
	}
	w.mu.Unlock()
	if check := healthOf(conn); check != nil {
		watchers.Go(func() {
			if next = p.watchHealth(ctx, check, w.beat); next != nil {
				HangUp(conn)
			}
		})
	}
	err = p.pump(w)
	stop()
	cancel()
	HangUp(conn)
	w.mu.Lock() // a sender may be writing
	p.setWriter(nil)
	w.mu.Unlock()
	watchers.Wait()
	return next, err
}

// readEnd waits for the end of a connection on which nothing is to be received.
func readEnd(conn net.Conn) error {
	n, err := conn.Read(make([]byte, 1))
	if n > 0 {
		return errors.New("link: unexpected data from the peer")
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("link: the peer closed the connection: %w", io.EOF)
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
func (p *Pipe) pump(w *frameWriter) error {
	for {
		select {
		case <-p.wake:
			w.writeQueue()
		case err := <-w.failed:
			return err
		case <-p.ctx.Done():
			return p.ctx.Err()
		}
	}
}

// take returns the queue for w to write, unless it has more than limit bytes or another connection is in use.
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
