package forward

import (
	"cmp"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/transport"
)

// lateReadTime is the time for reads that begin after the deadline. It imitates package http, whose
// bodies still return buffered data after the deadline.
const lateReadTime = 250 * time.Millisecond

// streamBody is the body of a request from another node. It fails as the server's own body would.
type streamBody struct {
	stream  *transport.Stream
	frames  frameReader
	ctx     *callContext
	trailer http.Header
	http1   bool // a read that fails ends ctx, and Close does not end a read
	expires bool // see setDeadline

	waits bool // the entry sends the body only after a frameContinue
	paced bool // the entry needs a frameContinue before each frame
	err   error

	spent    atomic.Bool // err is io.EOF
	closed   atomic.Bool
	deadline atomic.Pointer[time.Time]  // nil once lateReadTime is granted
	expiry   atomic.Pointer[time.Timer] // fires at a deadline that was set after the body was spent
}

func (b *streamBody) Read(p []byte) (n int, _ error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}

	if t := b.deadline.Load(); t != nil && !t.IsZero() && time.Until(*t) <= 0 && b.deadline.CompareAndSwap(t, nil) {
		_ = b.stream.SetReadDeadline(time.Now().Add(lateReadTime))
	}

	for b.err == nil && b.frames.left == 0 {
		b.err = b.next()
	}
	if b.err == nil {
		n, b.err = b.frames.Read(p)
	}

	switch {
	case b.err == io.EOF:
		b.spent.Store(true)
	case b.err != nil && b.closed.Load():
		return n, http.ErrBodyReadAfterClose
	case b.err == os.ErrDeadlineExceeded && b.http1:
		b.ctx.cancel(nil)
	}
	return n, bareCause(b.err)
}

// Close ends a read in progress with HTTP/2. grpc-go waits for that before it sends a call's status.
func (b *streamBody) Close() error {
	if b.closed.Store(true); !b.http1 {
		_ = b.stream.SetReadDeadline(longAgo)
	}
	return nil
}

// setDeadline limits the reads. With HTTP/1, the end of the body cancels a deadline, and a deadline
// that is set afterwards ends the request's context.
func (b *streamBody) setDeadline(t time.Time) {
	if !b.closed.Load() {
		_ = b.stream.SetReadDeadline(t)
		b.deadline.Store(&t)
	}

	b.stopExpiry()
	if b.expires && b.spent.Load() && !t.IsZero() {
		b.expiry.Store(time.AfterFunc(time.Until(t), func() { b.ctx.cancel(nil) }))
	}
}

func (b *streamBody) stopExpiry() {
	if timer := b.expiry.Swap(nil); timer != nil {
		timer.Stop()
	}
}

// next begins the next frame with data, or returns how the body has ended.
func (b *streamBody) next() error {
	if b.waits {
		b.waits = b.paced
		if err := sendSignal(b.stream, frameContinue); err != nil {
			return err
		}
	}

	kind, err := b.frames.next()
	if err != nil && b.paced {
		_ = sendSignal(b.stream, frameAbandon)
	}
	if err != nil || kind == frameData {
		return err
	}

	switch d := b.frames.fields(); kind {
	case frameEnd:
		d.header(b.trailer)
		return cmp.Or(d.err, io.EOF)
	case frameBodyError:
		failure := d.bodyFailure()
		if failure.canceled {
			b.ctx.cancel(nil)
		}
		return failure.err
	}
	return errMalformed
}

// discard skips the rest of the body.
func (b *streamBody) discard() error {
	for b.err == nil {
		b.err = b.next()
	}
	if b.err == io.EOF {
		return nil
	}
	return b.err
}
