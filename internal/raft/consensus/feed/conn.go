package feed

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
)

const (
	// maxQueue limits the bytes that wait to be written.
	maxQueue = 64 << 20
	// keptBuffer is the size of the largest buffer that an idle connection keeps.
	keptBuffer = 4 << 10
)

// ErrHungUp means that this side has ended a connection.
var ErrHungUp = errors.New("this node has closed the connection")

// Conn is a connection between an observer and a member. One goroutine reads it. There are two ways
// to write to it: any number of goroutines call Send while Pump runs, or a single goroutine calls
// Write.
type Conn struct {
	conn   net.Conn
	route  link.Route // of the frames that are sent
	frames *link.FrameReader
	// Silence is how long a read may wait for the next byte, 0 for no limit. It belongs to the
	// reader.
	Silence time.Duration
	// Excused reports whether a silence of this length is currently expected, and so is not a
	// failure. It may be nil, and belongs to the reader.
	Excused func(silence time.Duration) bool
	// Received counts the bytes that were read.
	Received atomic.Uint64

	ctx       context.Context // ends with the connection; the cause is the first error
	fail      context.CancelCauseFunc
	wake      chan struct{}
	closeOnce sync.Once

	mu    sync.Mutex // guards queue
	queue []byte     // encoded frames
}

// NewConn takes over conn, which is closed when ctx ends or after Fail.
func NewConn(ctx context.Context, conn net.Conn, route link.Route, silence time.Duration) *Conn {
	c := &Conn{conn: conn, route: route, Silence: silence, wake: make(chan struct{}, 1)}
	c.frames = link.NewSmallFrameReader(patientReader{c}, route.Back())
	c.ctx, c.fail = context.WithCancelCause(ctx)
	context.AfterFunc(c.ctx, c.close)
	return c
}

// Context ends with the connection. Its cause is the first error.
func (c *Conn) Context() context.Context { return c.ctx }

// Fail ends the connection. It does not block, and is safe for concurrent use.
func (c *Conn) Fail(cause error) { c.fail(cause) }

// Read blocks until it can return the next frame.
func (c *Conn) Read() (link.Kind, []byte, error) { return c.frames.Read() }

// close closes the connection. If the reason is silence, it first sends a frame that says so.
// Otherwise the other side could mistake the closed connection for a crash (S12).
func (c *Conn) close() {
	c.closeOnce.Do(func() {
		if cause := context.Cause(c.ctx); link.TimedOut(cause) || cause == link.ErrReplaced {
			c.conn.SetWriteDeadline(time.Now().Add(timeouts.Tick))
			last := link.AppendFrame(nil, c.route, link.KindSilence, nil)
			_, _ = c.conn.Write(last) // if the buffer is full, the close does not arrive either
		}
		link.HangUp(c.conn)
	})
}

// patientReader limits the time between two bytes. It does not limit the time for a whole frame,
// which may be large.
type patientReader struct{ *Conn }

func (r patientReader) Read(p []byte) (int, error) {
	for silence := r.Silence; ; silence += r.Silence {
		var deadline time.Time
		if r.Silence > 0 {
			deadline = time.Now().Add(r.Silence)
		}
		r.conn.SetReadDeadline(deadline)

		n, err := r.conn.Read(p)
		r.Received.Add(uint64(n))
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || r.Excused == nil || !r.Excused(silence) {
			return n, err
		}
	}
}

// ReadAll passes frames to accept until the connection ends or accept returns an error. Such an
// error ends the connection. It returns the reason.
func (c *Conn) ReadAll(accept func(kind link.Kind, body []byte) error) error {
	for {
		kind, body, err := c.frames.Read()
		if err == nil {
			if err = accept(kind, body); err != nil {
				err = fmt.Errorf("%w: %w", ErrHungUp, err)
			}
		}
		if err != nil {
			c.fail(err)
			c.close()
			return context.Cause(c.ctx)
		}
	}
}

// Send queues a frame. It does not block, and returns false if c is nil, has ended, or has no room.
func (c *Conn) Send(kind link.Kind, body []byte) bool {
	if c == nil || c.ctx.Err() != nil {
		return false
	}

	c.mu.Lock()
	room := len(c.queue) < maxQueue
	if room {
		c.queue = link.AppendFrame(c.queue, c.route, kind, body)
	}
	c.mu.Unlock()

	wakeup.Signal(c.wake)
	return room
}

// Pump writes what Send has queued, until the connection ends.
func (c *Conn) Pump() {
	var frames []byte
	for {
		select {
		case <-c.wake:
		case <-c.ctx.Done():
			return
		}

		c.mu.Lock()
		frames, c.queue = c.queue, frames
		c.mu.Unlock()

		if c.writeEncoded(frames) != nil {
			return
		}
		frames = reuse(frames)
	}
}

// Write blocks until a frame is written, or the connection has ended.
func (c *Conn) Write(kind link.Kind, body []byte) error {
	return c.writeEncoded(link.AppendFrame(nil, c.route, kind, body))
}

// writeEncoded blocks until encoded frames are written. It tolerates a slow reader, but ends the
// connection if the reader makes no progress.
func (c *Conn) writeEncoded(frames []byte) error {
	for len(frames) > 0 {
		c.conn.SetWriteDeadline(time.Now().Add(timeouts.MemberPatience))
		n, err := c.conn.Write(frames[:min(len(frames), chunkBytes)])
		if err != nil {
			c.fail(err)
			return err
		}
		frames = frames[n:]
	}
	return nil
}

// reuse empties a buffer for reuse. It drops a large buffer instead.
func reuse(buffer []byte) []byte {
	if cap(buffer) > keptBuffer {
		return nil
	}
	return buffer[:0]
}
