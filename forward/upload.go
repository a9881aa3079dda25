package forward

import (
	"errors"
	"fmt"
	"io"
	"net/http"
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

// upload copies the body of a request to its stream, also while the reply is written.
//
// A body that middleware has wrapped may use the reply's writer, as http.MaxBytesReader does. Its upload
// is paced: it reads only while the handler does, and so not while that writes.
type upload struct {
	relay     *relay
	paced     bool
	abandoned bool

	// These belong to the latest copy, and are nil before start.
	read chan struct{} // closed when its last read has returned
	done chan struct{} // closed when it has sent the result

	complete atomic.Bool // the body has ended or failed
}

// isServersOwn reports whether a body is known to be safe to read beside the reply.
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
	go u.copy(u.relay.r.Body) // stop waits for it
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
		u.complete.Store(err != nil)
		last := u.paced || err != nil
		if last {
			close(u.read)
		}

		if err == io.EOF {
			e.begin(frameEnd).header(x.r.Trailer)
		} else if err != nil {
			e.begin(frameBodyError).bodyError(err)
		}
		if e.send(x.stream) != nil || last {
			return
		}
	}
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

// beginReply keeps the upload going. With HTTP/1, package http would otherwise discard a part of it.
func (u *upload) beginReply() {
	if x := u.relay; x.r.ProtoMajor == 1 && (u.abandoned || !u.complete.Load()) {
		_ = http.NewResponseController(x.w).EnableFullDuplex() // without it, the header has that effect
		x.w.Header().Set("Connection", "close")                // an unread rest must not become the next request
	}
}

// abandon ends a paced read for which the handler no longer waits, so that the reply can be written.
func (u *upload) abandon() {
	if !u.paced || u.done == nil {
		return
	}

	u.abandoned = true
	if !u.interrupt() && !u.relay.begun {
		<-u.read // as a handler on this node would
	}
}

// stop waits for the copy, whose stream is closed. If its read cannot be interrupted, the server ends
// that after the reply.
func (u *upload) stop() {
	if u.done != nil && u.interrupt() {
		<-u.done
	}
}

// interrupt ends the read in progress, and waits for it. It reports false if middleware hides the deadlines.
func (u *upload) interrupt() bool {
	select {
	case <-u.read:
		return true
	default:
		if u.complete.Load() {
			return true
		}
	}

	// After an interrupted chunk, package http resets the connection. A client that reads only
	// after its upload would lose the reply.
	x, deadline := u.relay, longAgo
	if x.r.ProtoMajor == 1 && x.r.ContentLength < 0 {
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

func (e *encoder) bodyError(err error) {
	limit := int64(-1)
	if tooLarge, ok := errors.AsType[*http.MaxBytesError](err); ok {
		limit = tooLarge.Limit
	}
	e.texts(err.Error())
	e.number(limit)
}

func (d *decoder) bodyError() error {
	switch text, limit := d.text(), d.number(); {
	case d.err != nil:
		return d.err
	case limit >= 0:
		return &http.MaxBytesError{Limit: limit}
	default:
		return errors.New(text)
	}
}
