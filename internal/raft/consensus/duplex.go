package consensus

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus/timeouts"
	"github.com/kith-go/kith/internal/wakeup"
)

const (
	// maxDuplexQueue limits the bytes that wait to be written.
	maxDuplexQueue = 64 << 20
	// keptBuffer is the size of the largest buffer that an idle connection keeps.
	keptBuffer = 4 << 10
)

// errHungUp means that this side has ended a connection.
var errHungUp = errors.New("this node has closed the connection")

// duplex is a connection between an observer and a member. One goroutine reads it. It is written
// either with send, by any number of goroutines while pump runs, or with write, by one.
type duplex struct {
	conn   net.Conn
	route  link.Route // of the frames that are sent
	frames *link.FrameReader
	// silence is how long a read may wait for the next byte, 0 for no limit. It belongs to the
	// reader.
	silence time.Duration
	// excused reports whether silence is no sign of a failure at present. It may be nil, and belongs
	// to the reader.
	excused func() bool
	// received counts the bytes that were read.
	received atomic.Uint64

	ctx       context.Context // ends with the connection; the cause is the first error
	fail      context.CancelCauseFunc
	wake      chan struct{}
	closeOnce sync.Once

	mu    sync.Mutex // guards queue
	queue []byte     // encoded frames
}

// newDuplex takes over conn, which is closed when ctx ends or after fail.
func newDuplex(ctx context.Context, conn net.Conn, route link.Route, silence time.Duration) *duplex {
	d := &duplex{conn: conn, route: route, silence: silence, wake: make(chan struct{}, 1)}
	d.frames = link.NewSmallFrameReader(patientReader{d}, route.Back())
	d.ctx, d.fail = context.WithCancelCause(ctx)
	context.AfterFunc(d.ctx, d.close)
	return d
}

// close closes the connection. If the reason is silence it says so first: the other side must not
// take the end of the connection for a sign of a crash (S12).
func (d *duplex) close() {
	d.closeOnce.Do(func() {
		if cause := context.Cause(d.ctx); link.TimedOut(cause) || cause == link.ErrReplaced {
			d.conn.SetWriteDeadline(time.Now().Add(timeouts.Tick))
			last := link.AppendFrame(nil, d.route, link.KindSilence, nil)
			_, _ = d.conn.Write(last) // without room, the end does not arrive either
		}
		link.HangUp(d.conn)
	})
}

// patientReader limits the time between two bytes, and not that of a frame, which may be large.
type patientReader struct{ *duplex }

func (r patientReader) Read(p []byte) (int, error) {
	for {
		var deadline time.Time
		if r.silence > 0 {
			deadline = time.Now().Add(r.silence)
		}
		r.conn.SetReadDeadline(deadline)

		n, err := r.conn.Read(p)
		r.received.Add(uint64(n))
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) || r.excused == nil || !r.excused() {
			return n, err
		}
	}
}

// readAll passes frames to accept until the connection ends or accept returns an error, which ends
// it. It returns the reason.
func (d *duplex) readAll(accept func(kind link.Kind, body []byte) error) error {
	for {
		kind, body, err := d.frames.Read()
		if err == nil {
			if err = accept(kind, body); err != nil {
				err = fmt.Errorf("%w: %w", errHungUp, err)
			}
		}
		if err != nil {
			d.fail(err)
			d.close()
			return context.Cause(d.ctx)
		}
	}
}

// send queues a frame. It does not block, and returns false if d is nil, has ended, or has no room.
func (d *duplex) send(kind link.Kind, body []byte) bool {
	if d == nil || d.ctx.Err() != nil {
		return false
	}

	d.mu.Lock()
	room := len(d.queue) < maxDuplexQueue
	if room {
		d.queue = link.AppendFrame(d.queue, d.route, kind, body)
	}
	d.mu.Unlock()

	wakeup.Signal(d.wake)
	return room
}

// pump writes what send has queued, until the connection ends.
func (d *duplex) pump() {
	var frames []byte
	for {
		select {
		case <-d.wake:
		case <-d.ctx.Done():
			return
		}

		d.mu.Lock()
		frames, d.queue = d.queue, frames
		d.mu.Unlock()

		if d.write(frames) != nil {
			return
		}
		frames = reuse(frames)
	}
}

// write blocks until encoded frames are written. A slow reader is fine; one that reads nothing ends
// the connection.
func (d *duplex) write(frames []byte) error {
	for len(frames) > 0 {
		d.conn.SetWriteDeadline(time.Now().Add(timeouts.MemberPatience))
		n, err := d.conn.Write(frames[:min(len(frames), chunkBytes)])
		if err != nil {
			d.fail(err)
			return err
		}
		frames = frames[n:]
	}
	return nil
}

// reuse empties a buffer, and lets go of a large one.
func reuse(buffer []byte) []byte {
	if cap(buffer) > keptBuffer {
		return nil
	}
	return buffer[:0]
}
