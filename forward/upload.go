package forward

import (
	"errors"
	"fmt"
	"io"
	"net/http"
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
type upload struct {
	relay    *relay
	done     chan struct{} // nil before start
	complete atomic.Bool   // the last read has returned
}

func (u *upload) start() {
	if u.done == nil {
		u.done = make(chan struct{})
		go u.copy(u.relay.r.Body) // stop waits for it
	}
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

		if err == io.EOF {
			e.begin(frameEnd).header(x.r.Trailer)
		} else if err != nil {
			e.begin(frameBodyError).bodyError(err)
		}
		if e.send(x.stream) != nil || err != nil {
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
	if x := u.relay; x.r.ProtoMajor == 1 && !u.complete.Load() {
		_ = http.NewResponseController(x.w).EnableFullDuplex() // without it, the header has that effect
		x.w.Header().Set("Connection", "close")                // an unread rest must not become the next request
	}
}

// stop waits for the copy, whose stream is closed.
func (u *upload) stop() {
	if u.done == nil {
		return
	}

	if x := u.relay; !u.complete.Load() {
		// After an interrupted chunk, package http resets the connection. A client that reads only
		// after its upload would lose the reply.
		deadline := longAgo
		if x.r.ProtoMajor == 1 && x.r.ContentLength < 0 {
			deadline = time.Now().Add(lastReadTimeout)
		}

		control := http.NewResponseController(x.w)
		if control.SetReadDeadline(deadline) != nil {
			return // middleware hides the deadlines; the server ends the read after the reply
		}
		defer control.SetReadDeadline(time.Now().Add(discardTimeout))
	}
	<-u.done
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
