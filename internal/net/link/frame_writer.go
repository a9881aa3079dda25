package link

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// writeTimeout is how long a write of at most writePiece bytes may take before the
	// connection is closed and its queue dropped.
	writeTimeout = 10 * time.Second
	writePiece   = 256 << 10
	// writeBuffer is the size of the buffer that turns small frames into one write.
	writeBuffer = 64 << 10
	// spareFrames limits the length of the slice that is kept for the next frames.
	spareFrames = 16 << 10

	// A sender may write a frame directly to the socket if the frame has at most directSize bytes,
	// and the kernel holds at most directUnsent bytes. The kernel's smallest buffer has room for
	// both, so the write does not block.
	directSize   = 4 << 10
	directUnsent = 2 << 10
)

// frameWriter writes a pipe's frames to one connection.
type frameWriter struct {
	pipe   *Pipe
	conn   net.Conn
	unsent func() (int, error) // bytes that the kernel holds for conn; nil if unknown
	failed chan error          // the first error of the connection

	mu     sync.Mutex // held while writing; guards the fields below
	buf    *bufio.Writer
	frames []queuedFrame // the last frames written; the slice is reused
}

func newFrameWriter(p *Pipe, conn net.Conn) *frameWriter {
	w := &frameWriter{pipe: p, conn: conn, unsent: unsent(conn), failed: make(chan error, 1)}
	w.buf = bufio.NewWriterSize(timedWriter{conn}, writeBuffer)
	return w
}

// fail ends the use of the connection.
func (w *frameWriter) fail(err error) {
	select {
	case w.failed <- err:
	default:
	}
}

// writeDirectly writes the queue on the sender's goroutine, which is faster than waking the pipe's
// goroutine. It reports false if another goroutine is writing, or if the write might block.
func (w *frameWriter) writeDirectly() bool {
	if w.unsent == nil || !w.mu.TryLock() {
		return false
	}
	defer w.mu.Unlock()
	n, err := w.unsent()
	return err == nil && n <= directUnsent && w.writeQueueLocked(2*directSize)
}

// writeQueue writes all that is queued.
func (w *frameWriter) writeQueue() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writeQueueLocked(math.MaxInt)
}

// writeQueueLocked writes all that is queued, or reports false if that is more than limit bytes.
func (w *frameWriter) writeQueueLocked(limit int) bool {
	frames, ok := w.pipe.take(w, limit)
	if !ok {
		return false
	}
	for i, f := range frames {
		w.writeFrame(f)
		frames[i].body = nil // it may be large
		w.pipe.release(f)
	}
	w.flush()
	if cap(frames) <= spareFrames {
		w.frames = frames[:0]
	}
	return true
}

// writeFrame leaves errors to flush: the buffer keeps the first one.
func (w *frameWriter) writeFrame(f queuedFrame) {
	w.buf.Write(appendHead(w.buf.AvailableBuffer(), w.pipe.cfg.Route, f.kind, len(f.body)))
	w.buf.Write(f.body)
}

func (w *frameWriter) flush() {
	if err := w.buf.Flush(); err != nil {
		w.fail(err)
	}
}

// beat writes an empty frame, unless another goroutine is writing.
func (w *frameWriter) beat() {
	if w.mu.TryLock() {
		defer w.mu.Unlock()
		w.writeFrame(queuedFrame{kind: KindBeat})
		w.flush()
	}
}

// timedWriter writes in pieces, each with a timeout: a slow reader is fine, but a reader that reads
// nothing causes an error.
type timedWriter struct{ conn net.Conn }

func (w timedWriter) Write(b []byte) (written int, err error) {
	timeout := writeTimeout
	if tracked, ok := trackedOf(w.conn); ok {
		timeout += tracked.allowForReader()
	}

	for written < len(b) && err == nil {
		var n int
		w.conn.SetWriteDeadline(time.Now().Add(timeout))
		n, err = w.conn.Write(b[written:min(len(b), written+writePiece)])
		written += n
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("link: the peer read nothing for %v: %w", timeout, err)
	}
	return written, err
}
