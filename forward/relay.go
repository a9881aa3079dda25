package forward

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/kith-go/kith/internal/api/duty"
	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/transport"
)

var errHungUp = errors.New("the client has hung up")

// relay is the entry's side of a stream. It repeats the handler's calls on the client's writer.
type relay struct {
	*attempts
	stream   *transport.Stream
	frames   frameReader
	ended    context.Context // see httpstream.WithEnd
	keepOpen func() bool     // detaches the stream from the request's context
	upload   *upload         // nil without a body

	begun    bool // the reply
	refused  bool // the client's writer has failed
	complete bool // the handler has returned
}

// reset ends the stream, and with it the handler's context.
func (x *relay) reset() { _ = x.stream.CloseWithError(errHungUp) }

func (x *relay) close() {
	if x.complete {
		_ = x.stream.Close()
	} else {
		x.reset()
	}

	if x.upload != nil {
		x.upload.stop()
	}
}

// run sends an admitted request and replies to it. It returns an error only if the request is untouched.
func (x *relay) run(admitted admission) error {
	if x.r.Form != nil && !admitted.takesForms {
		x.r = withFormInBody(x.r)
	}
	head := x.requestHead()
	if head.hasBody {
		x.upload = newUpload(x, head.bodyPaced)
	}

	upload := x.upload
	x.keepOpen = context.AfterFunc(x.r.Context(), func() {
		if upload != nil {
			wakeup.Sleep(x.ended, upload.answerTime())
		}
		x.reset()
	})
	defer x.keepOpen()

	e := x.node.buffers.get()
	e.begin(frameRequest).request(head)
	err := e.send(x.stream)
	if x.node.buffers.put(e); err != nil {
		return err
	}
	if head.hasBody && !head.bodyWaits {
		x.upload.start()
	}
	if x.endless {
		x.endHop() // Leave does not wait for it
	}

	x.outcome = duty.Answered
	switch err := x.copyReply(); {
	case err == nil:
	case x.begun || err == http.ErrAbortHandler:
		x.outcome = x.endPartialReply()
	case mutation.Bug(mutation.ForwardRepeated):
		return err
	case mutation.Bug(mutation.ForwardDeniesRun):
		fail(x.w, http.StatusServiceUnavailable, duty.NotDone, x.id, err)
	default:
		x.outcome = x.replaceReply(err)
	}
	return nil
}

func (x *relay) requestHead() requestHead {
	r := x.r
	head := requestHead{
		request:     r,
		replyHeader: x.w.Header(),
		hasBody:     r.Body != nil && r.Body != http.NoBody,
		bodyWaits:   len(r.Header["Expect"]) > 0, // the first read sends status 100
		hijackable:  x.canHijack(),
	}
	if head.hasBody && !isServersOwn(r.Body) {
		head.bodyWaits, head.bodyPaced = true, true
	}

	return head
}

// endPartialReply returns HungUp if the reply needs no abort, because no client can take it for whole.
func (x *relay) endPartialReply() duty.Outcome {
	if !x.refused && !x.hasLeft() {
		return duty.Cut
	}
	subscribes := x.endless && x.r.Method == http.MethodGet // any end makes the client connect again
	if x.breakOff() || x.refused || subscribes {
		return duty.HungUp
	}
	return duty.Cut // the connection is hidden, so hasLeft may be wrong
}

// replaceReply answers for a handler whose reply has not arrived.
func (x *relay) replaceReply(cause error) duty.Outcome {
	cause = cmp.Or(context.Cause(x.r.Context()), bareCause(cause))
	timedOut := x.upload != nil && x.upload.timedOut.Load() && x.r.ProtoMajor == 1 // looks like a hang-up
	left := !timedOut && x.hasLeft()
	x.abandonRead()
	x.beginReply(http.StatusGatewayTimeout)

	if left {
		fail(x.w, statusHungUp, duty.Unknown, x.id, errHungUp)
		return duty.HungUp
	}
	return fail(x.w, http.StatusGatewayTimeout, duty.Unknown, x.id, fmt.Errorf("%s has not replied: %w", x.stream.Peer(), cause))
}

// seemsEndless notes that the reply is a hijacked connection or an event stream.
func (x *relay) seemsEndless() {
	if x.front.isEndless == nil {
		x.endless = true
		x.endHop()
	}
}

func (x *relay) copyReply() error {
	control := http.NewResponseController(x.w)
	for limited := false; ; {
		if !limited && x.begun && context.Cause(x.ended) != io.EOF {
			limited = true
			defer x.limitWritesAfterFailure()()
		}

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
			x.refused = err != nil
		case frameContinue:
			if x.upload != nil {
				x.upload.start()
			}
		case frameAbandon:
			x.abandonRead()
		case frameReadDeadline:
			if x.upload != nil {
				x.upload.liftDeadline()
			}
		case frameWriteDeadline:
			err = x.copyWriteDeadline()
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

// limitWritesAfterFailure gives up on a client that does not read, once the rest of its reply is lost.
func (x *relay) limitWritesAfterFailure() (stop func()) {
	done := make(chan struct{})
	forget := context.AfterFunc(x.ended, func() {
		defer close(done)
		if context.Cause(x.ended) != io.EOF && x.r.Context().Err() == nil {
			x.ifUnfinished(func() { _ = http.NewResponseController(x.w).SetWriteDeadline(time.Now().Add(droppedLinger)) })
		}
	})
	return func() {
		if !forget() {
			<-done
		}
	}
}

func (x *relay) abandonRead() {
	if x.upload != nil {
		x.upload.abandon()
	}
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
		x.seemsEndless()
	}
	if status >= http.StatusInternalServerError {
		x.outcome = outcomeOf(header)
	}

	if !isInformational(status) {
		x.beginReply(status)
	}
	if status != 0 {
		x.w.WriteHeader(status)
	}
	return nil
}

func (x *relay) beginReply(status int) {
	if x.begun = true; x.upload != nil && status != http.StatusSwitchingProtocols {
		x.upload.beginReply()
	}
}

func (x *relay) copyData() error {
	e := x.node.buffers.get()
	defer x.node.buffers.put(e)

	for buffer := e.data[:bufferSize]; x.frames.left > 0; {
		n, err := x.frames.Read(buffer)
		if err != nil {
			return err
		}

		_, err = x.w.Write(buffer[:n])
		if err != nil && !errors.Is(err, http.ErrBodyNotAllowed) && !errors.Is(err, http.ErrContentLength) {
			x.refused = true
			return err
		}
	}
	return nil
}

func (x *relay) copyWriteDeadline() error {
	d := x.frames.fields()
	var deadline time.Time
	if left := d.number(); left != 0 {
		deadline = time.Now().Add(time.Duration(left))
	}

	_ = http.NewResponseController(x.w).SetWriteDeadline(deadline) // the stream has the deadline, too
	return d.err
}
