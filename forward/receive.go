package forward

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/net/httpstream"
	"github.com/kith-go/kith/transport"
)

// receive serves a request that another node has forwarded on a stream. It never forwards the
// request again.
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

	// A probe only asks whether this node would serve a request. It must not count towards
	// MaxForwarded.
	if stream.Header()[probeKey] != "" {
		if !n.serves(id) {
			return n.refusal(id)
		}
		return sendSignal(stream, frameAdmitted)
	}

	c := n.admit(ctx, id, stream)
	if c == nil {
		return n.refusal(id)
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

	w := &streamWriter{stream: stream, buffers: &n.buffers, ended: httpstream.Ended(ctx), ctx: &c.ctx}
	if err := w.accept(); err != nil {
		return err
	}
	forget := context.AfterFunc(w.ended, func() { _ = w.checkHangUp() })
	result := c.run(w, w.head.request)
	forget()
	release() // the leadership or the shard can move while the rest of the reply is sent

	conn := c.conn.Load()
	if conn == nil {
		return w.finish(result != duty.Cut)
	}
	select {
	case <-conn.closed:
	case <-ctx.Done():
	}
	return conn.Close()
}

// accept tells the forwarding node that the request is admitted, and then reads the request.
func (w *streamWriter) accept() error {
	w.frame(frameAdmitted)
	if err := w.send(); err != nil {
		return err
	}

	body := &streamBody{stream: w.stream, frames: frameReader{r: w.stream}, ctx: w.ctx}
	if kind, err := body.frames.next(); err != nil || kind != frameRequest {
		return cmp.Or(err, errMalformed)
	}
	d := body.frames.fields()
	w.head, w.body = d.request(), body

	r := w.head.request
	body.trailer, body.http1 = r.Trailer, r.ProtoMajor == 1
	body.expires = body.http1 && !w.head.hidesDeadlines
	body.waits, body.paced = w.head.bodyWaits, w.head.bodyPaced
	if r.Body = body; !w.head.hasBody {
		r.Body, body.err = http.NoBody, io.EOF
		body.spent.Store(true)
	}
	return d.err
}

// sendSignal sends a frame without a payload.
func sendSignal(w io.Writer, kind frameKind) error {
	_, err := w.Write([]byte{byte(kind), 0, 0, 0, 0})
	return err
}
