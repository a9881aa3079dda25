package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"sync/atomic"
	"time"
)

const (
	// lastReadTimeout is how long the end of a reply waits for a client that has paused its upload.
	lastReadTimeout = time.Second
	// discardTimeout is how long package http may then discard the rest.
	discardTimeout = 30 * time.Second
)

// How long the handler has for its answer, after a failed read has ended the request's context.
const (
	timeoutAnswerTime = 30 * time.Second // the client probably waits
	failureAnswerTime = time.Second      // the client has probably left
)

// upload copies the body of a request to its stream, also while the reply is written.
//
// A body that middleware has wrapped may use the reply's writer, as http.MaxBytesReader does. Its
// upload is paced: it reads only while the handler is reading, and so never while the handler
// writes.
type upload struct {
	relay   *relay
	request *http.Request
	paced   bool

	// These belong to the latest copy, and are nil before start.
	read chan struct{} // closed when its last read has returned
	done chan struct{} // closed when it has sent the result

	complete atomic.Bool // the body has ended or failed
	timedOut atomic.Bool // a read of the body has timed out, on this node or in the handler
	result   chan error  // gets io.EOF or the failure
}

func newUpload(x *relay, paced bool) *upload {
	return &upload{relay: x, request: x.r, paced: paced, result: make(chan error, 1)}
}

// answerTime returns how long the stream stays open after the request's context has ended. With HTTP/1,
// a failed read ends that context, and the handler can still answer. Call it once.
func (u *upload) answerTime() time.Duration {
	if r := u.request; r.ProtoMajor != 1 || context.Cause(r.Context()) != context.Canceled {
		return 0
	}

	failed := false
	select {
	case err := <-u.result:
		failed = err != io.EOF
	case <-u.relay.ended.Done():
	case <-time.After(reasonLag):
	}

	switch {
	case u.timedOut.Load():
		return timeoutAnswerTime
	case failed:
		return failureAnswerTime
	}
	return 0
}

// isServersOwn reports whether a body is known to be safe to read while the reply is being written.
func isServersOwn(body io.Reader) bool {
	switch reflect.TypeOf(body).String() {
	case "*http.body", "*http.expectContinueReader", "*http.http2requestBody", "*http2.requestBody":
		return true
	}
	return false
}

// start begins to copy the body or, if the upload is paced, one read of it.
func (u *upload) start() {
	if u.done != nil {
		if !u.paced || u.complete.Load() {
			return
		}
		<-u.done // the other node has its result
	}

	u.read, u.done = make(chan struct{}), make(chan struct{})
	go u.copy(u.request.Body) // stop waits for it
}

func (u *upload) copy(body io.Reader) {
	defer close(u.done)
	x := u.relay
	e := x.node.buffers.get()
	defer x.node.buffers.put(e)

	for {
		e.begin(frameData)
		n, err := readSafely(body, e.data[frameHead:bufferSize])
		e.data = e.data[:frameHead+n]
		if err != nil {
			u.finish(err)
		}
		last := u.paced || err != nil
		if last {
			close(u.read)
		}

		if err == io.EOF {
			e.begin(frameEnd).header(u.request.Trailer)
		} else if err != nil {
			e.begin(frameBodyError).bodyFailure(bodyFailure{err: err, canceled: u.request.Context().Err() != nil})
		}
		if e.send(x.stream) != nil || last {
			return
		}
	}
}

// finish notes how the body has ended.
func (u *upload) finish(err error) {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		u.timedOut.Store(true)
	}
	u.complete.Store(true)
	u.result <- err
}

// readSafely reads a body that middleware may have wrapped, outside the goroutine that package http guards.
func readSafely(body io.Reader, p []byte) (n int, err error) {
	defer func() {
		if value := recover(); value != nil {
			err = fmt.Errorf("reading the body has panicked: %v", value)
		}
	}()
	return body.Read(p)
}

// followsForm reports whether the client's own body was a form that has already been forwarded. The
// body that is being copied then comes from middleware.
func (u *upload) followsForm() bool { return u.request.Form != nil }

// beginReply keeps the upload going. With HTTP/1, package http would otherwise discard a part of it.
func (u *upload) beginReply() {
	arrived := u.complete.Load() || u.followsForm()
	if x := u.relay; u.request.ProtoMajor == 1 && (u.timedOut.Load() || !arrived) {
		_ = http.NewResponseController(x.w).EnableFullDuplex() // if this fails, the header below has the same effect
		x.w.Header().Set("Connection", "close")                // unread body bytes must not be parsed as the next request
	}
}

// abandon ends a paced read for which the handler no longer waits, so that the reply can be written.
func (u *upload) abandon() {
	if !u.paced || u.done == nil {
		return
	}

	u.timedOut.Store(true)
	if u.interrupt() || u.relay.begun.Load() {
		return
	}

	if u.request.ProtoMajor > 1 {
		_ = u.request.Body.Close() // Close also ends a read in progress
	}
	<-u.read // wait for the read, as a handler on this node would
}

// stop waits for the copy to end, after its stream was closed. If the copy's read cannot be
// interrupted, the server ends that read after the reply.
func (u *upload) stop() {
	if u.done != nil && u.interrupt() {
		<-u.done
	}
	if u.relay.lifted {
		_ = http.NewResponseController(u.relay.w).SetReadDeadline(time.Now().Add(discardTimeout))
	}
}

// interrupt ends the read in progress, and waits for it. It reports false if middleware hides the deadlines,
// or if a deadline would hit an idle HTTP/1 connection: that would cancel all its later requests.
func (u *upload) interrupt() bool {
	select {
	case <-u.read:
		return true
	default:
		if u.complete.Load() {
			return true
		}
	}
	if u.request.ProtoMajor == 1 && u.followsForm() {
		return false
	}

	// After an interrupted chunk, package http resets the connection. A client that reads only
	// after its upload would lose the reply.
	x, deadline := u.relay, longAgo
	if u.request.ProtoMajor == 1 && u.request.ContentLength < 0 {
		deadline = time.Now().Add(lastReadTimeout)
	}

	control := http.NewResponseController(x.w)
	if control.SetReadDeadline(deadline) != nil {
		return false
	}
	select {
	case <-u.read:
	case <-u.done:
	}
	_ = control.SetReadDeadline(time.Now().Add(discardTimeout))
	return true
}
