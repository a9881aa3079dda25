package forward

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/kith-go/kith/transport"
)

// receive serves the stream of a request from another node. It never forwards it again.
func (n *localNode) receive(ctx context.Context, stream *transport.Stream) error {
	if err := n.serveStream(ctx, stream); err != nil {
		return stream.CloseWithError(err) // refusals and hang-ups do not count as failed calls
	}
	return nil
}

func (n *localNode) serveStream(ctx context.Context, stream *transport.Stream) error {
	id, long, err := decodeOpening(stream.Header())
	if err != nil {
		return err
	}
	endHop, ok := n.host.BeginHop()
	if !ok {
		return errLeaving
	}
	defer endHop()

	c := n.admit(ctx, id, stream)
	if c == nil {
		return errNotServed
	}
	release := sync.OnceFunc(c.release)
	defer release()

	front := c.server.front
	running := &front.short
	if long {
		running = &front.long
	}
	defer running.Add(-1)
	if running.Add(1) > int64(front.maxForwarded) {
		return transport.Coded(codeFull, fmt.Errorf("too many requests (forward.MaxForwarded is %d)", front.maxForwarded))
	}

	w := &streamWriter{stream: stream, buffers: &n.buffers}
	if err := w.accept(); err != nil {
		return err
	}
	complete := c.run(w, w.head.request)
	release() // the rest does not need the duty

	conn := c.conn.Load()
	if conn == nil {
		return w.finish(complete)
	}
	select {
	case <-conn.closed:
	case <-ctx.Done():
	}
	return conn.Close()
}

// accept reports the admission, and reads the request.
func (w *streamWriter) accept() error {
	if err := sendSignal(w.stream, frameAdmitted); err != nil {
		return err
	}

	body := &streamBody{stream: w.stream, frames: frameReader{r: w.stream}}
	if kind, err := body.frames.next(); err != nil || kind != frameRequest {
		return cmp.Or(err, errMalformed)
	}
	d := body.frames.fields()
	w.head = d.request()

	r := w.head.request
	if r.Body = http.NoBody; w.head.hasBody {
		body.trailer, body.waits, body.paced = r.Trailer, w.head.bodyWaits, w.head.bodyPaced
		r.Body, w.body = body, body
	}
	return d.err
}

// sendSignal sends a frame without a payload.
func sendSignal(w io.Writer, kind frameKind) error {
	_, err := w.Write([]byte{byte(kind), 0, 0, 0, 0})
	return err
}

// streamBody is the body of a request from another node.
type streamBody struct {
	stream  io.Writer
	frames  frameReader
	trailer http.Header
	waits   bool // for a frameContinue
	paced   bool // before each frame
	err     error
	closed  atomic.Bool
}

func (b *streamBody) Read(p []byte) (n int, _ error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}

	for b.err == nil && b.frames.left == 0 {
		b.err = b.next()
	}
	if b.err == nil {
		n, b.err = b.frames.Read(p)
	}
	return n, b.err
}

func (b *streamBody) Close() error {
	b.closed.Store(true)
	return nil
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
		return d.bodyError()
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
