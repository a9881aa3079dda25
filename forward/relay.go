package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/transport"
)

var errHungUp = errors.New("the client has hung up")

// relay is the entry's side of a stream. It repeats the handler's calls on the client's writer.
type relay struct {
	*attempts
	stream   *transport.Stream
	frames   frameReader
	keepOpen func() bool // detaches the stream from the request's context
	upload   *upload     // nil without a body

	begun    bool // the reply
	complete bool // the handler has returned
}

// reset ends the stream, and with it the handler's context.
func (x *relay) reset() { _ = x.stream.CloseWithError(errHungUp) }

func (x *relay) close() {
	if x.keepOpen(); x.complete {
		_ = x.stream.Close()
	} else {
		x.reset()
	}

	if x.upload != nil {
		x.upload.stop()
	}
}

// run sends an admitted request and replies to it. It returns an error only if the request is untouched.
func (x *relay) run() error {
	if err := x.sendRequest(); err != nil {
		return err
	}

	err := x.copyReply()
	switch {
	case err == nil:
	case x.begun || err == http.ErrAbortHandler:
		abort(x.r)
	case mutation.Bug(mutation.ForwardRepeated):
		return err
	case mutation.Bug(mutation.ForwardDeniesRun):
		fail(x.w, http.StatusServiceUnavailable, x.id, err)
	default:
		err = cmp.Or(context.Cause(x.r.Context()), bareCause(err))
		x.abandonRead()
		x.beginReply()
		fail(x.w, http.StatusGatewayTimeout, x.id, fmt.Errorf("%s has not replied: %w", x.stream.Peer(), err))
	}
	return nil
}

func (x *relay) sendRequest() error {
	r := x.r
	head := requestHead{
		request:     r,
		replyHeader: x.w.Header(),
		hasBody:     r.Body != nil && r.Body != http.NoBody,
		bodyWaits:   len(r.Header["Expect"]) > 0, // the first read sends status 100
		hijackable:  canHijack(x.w),
	}
	if head.hasBody && !isServersOwn(r.Body) {
		head.bodyWaits, head.bodyPaced = true, true
	}

	e := x.node.buffers.get()
	defer x.node.buffers.put(e)
	e.begin(frameRequest).request(head)
	if err := e.send(x.stream); err != nil {
		return err
	}

	if head.hasBody {
		if x.upload = (&upload{relay: x, paced: head.bodyPaced}); !head.bodyWaits {
			x.upload.start()
		}
	}
	return nil
}

func (x *relay) copyReply() error {
	control := http.NewResponseController(x.w)
	for {
		kind, err := x.frames.next()
		if err != nil {
			return err
		}

		switch kind {
		case frameStatus:
			err = x.copyStatus()
		case frameData:
			err = x.copyData()
		case frameFlush:
			if err = control.Flush(); errors.Is(err, http.ErrNotSupported) {
				err = nil
			}
		case frameContinue:
			if x.upload != nil {
				x.upload.start()
			}
		case frameAbandon:
			x.abandonRead()
		case frameReadDeadline:
			err = x.copyDeadline(control.SetReadDeadline)
		case frameWriteDeadline:
			err = x.copyDeadline(control.SetWriteDeadline)
		case frameHijack:
			return x.tunnel()
		case frameEnd:
			d := x.frames.fields()
			d.header(x.w.Header())
			x.complete = true
			return d.err
		case frameAbort:
			return http.ErrAbortHandler
		default:
			return errMalformed
		}
		if err != nil {
			return err
		}
	}
}

// abandonRead ends a paced read. That may end the request's context, so the handler gets time to reply.
func (x *relay) abandonRead() {
	if x.upload == nil {
		return
	}

	x.keepOpen()
	x.upload.abandon()
	x.keepOpen = context.AfterFunc(x.r.Context(), func() { time.AfterFunc(readDeadlineLag, x.reset) })
}

func (x *relay) copyStatus() error {
	d := x.frames.fields()
	status := int(d.number())
	if d.err != nil || status != 0 && !isValidStatus(status) {
		return cmp.Or(d.err, errMalformed)
	}

	header := x.w.Header()
	clear(header)
	if d.header(header); d.err != nil {
		return d.err
	}
	if namesEventStream(header["Content-Type"]) {
		x.endHop() // Leave does not wait for it
	}

	if !isInformational(status) {
		x.beginReply()
	}
	if status != 0 {
		x.w.WriteHeader(status)
	}
	return nil
}

func (x *relay) beginReply() {
	if x.begun = true; x.upload != nil {
		x.upload.beginReply()
	}
}

func (x *relay) copyData() error {
	e := x.node.buffers.get()
	defer x.node.buffers.put(e)

	for buffer := e.data[:bufferSize]; x.frames.left > 0; {
		n, err := x.frames.Read(buffer)
		if err == nil {
			_, err = x.w.Write(buffer[:n])
		}
		if err != nil && !errors.Is(err, http.ErrBodyNotAllowed) && !errors.Is(err, http.ErrContentLength) {
			return err
		}
	}
	return nil
}

func (x *relay) copyDeadline(set func(time.Time) error) error {
	d := x.frames.fields()
	var deadline time.Time
	if left := d.number(); left != 0 {
		deadline = time.Now().Add(time.Duration(left))
	}

	_ = set(deadline) // the stream has the deadline, too
	return d.err
}
