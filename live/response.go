package live

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/serving"
)

const (
	// writeTimeout is how long a write may block. It exceeds heartbeatInterval plus renewInterval,
	// because in HTTP/2 a deadline also ends a stream that is idle.
	writeTimeout = 30 * time.Second
	// renewInterval is how often the deadline is renewed, so that most writes need not set it.
	renewInterval = 5 * time.Second
	// finalWriteTimeout is the time that an ended stream has for its last bytes.
	finalWriteTimeout = time.Second
	// resetTimeout is how long a write may outlast its deadline in HTTP/2; see response.hangUp.
	resetTimeout = 5 * time.Second
)

// findFlushers returns the writers that must be flushed, in order, for the bytes written to w to
// reach the browser. Usually that is only w. But a wrapper may pass Flush on only if the writer
// directly below it has that method, as gin's does. So the writer below a wrapper without Flush is
// flushed too.
func findFlushers(w http.ResponseWriter) ([]*http.ResponseController, error) {
	var flushers []*http.ResponseController
	for covered := false; ; {
		flushes := hasFlush(w)
		if flushes && !covered {
			flushers = append(flushers, http.NewResponseController(w))
		}
		covered = flushes

		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		switch {
		case ok:
			w = wrapper.Unwrap()
		case flushes:
			return flushers, nil
		default:
			return nil, fmt.Errorf("a middleware hides Flush: give %T an Unwrap method, or serve streams outside it", w)
		}
	}
}

func hasFlush(w http.ResponseWriter) bool {
	switch w.(type) {
	case http.Flusher, interface{ FlushError() error }:
		return true
	}
	return false
}

// response writes to a browser, with a deadline that is extended as long as the browser reads. After
// an error, it writes nothing more. Only interrupt may be called concurrently with other methods.
type response struct {
	ctx      context.Context // the stream's context
	w        http.ResponseWriter
	flushers []*http.ResponseController

	renewed time.Time // when the deadline was set last
	err     error

	// In HTTP/2, a deadline ends a write only once the stream's reset is sent, which is impossible
	// while the browser does not read its socket. hangUp then closes the connection. hangUp is nil
	// in HTTP/1, and if the connection is not known.
	hangUp  *time.Timer
	writing atomic.Bool
}

// newResponse returns the response to a request, for a stream that ends with ctx. The caller must
// close it.
func newResponse(ctx context.Context, w http.ResponseWriter, request *http.Request, flushers []*http.ResponseController) *response {
	r := &response{ctx: ctx, w: w, flushers: flushers}
	if conn := serving.Conn(ctx); conn != nil && request.ProtoMajor == 2 {
		r.hangUp = time.AfterFunc(writeTimeout, func() {
			if r.writing.Load() {
				conn.Close()
			}
		})
		r.hangUp.Stop() // applyDeadline starts it
	}
	return r
}

func (r *response) close() {
	if r.hangUp != nil {
		r.hangUp.Stop()
	}
}

func (r *response) write(b []byte) {
	if r.err != nil {
		return
	}
	if time.Since(r.renewed) >= renewInterval {
		r.renewed = time.Now()
		r.setDeadline(r.renewed.Add(writeTimeout))
	}

	r.writing.Store(true)
	defer r.writing.Store(false)
	_, r.err = r.w.Write(b)
}

// flush sends what was written, and reports whether the response still works.
func (r *response) flush() bool {
	r.writing.Store(true)
	defer r.writing.Store(false)

	for _, flusher := range r.flushers {
		if r.err == nil {
			r.err = flusher.Flush()
		}
	}
	return r.err == nil
}

// clearDeadline removes the server's WriteTimeout.
func (r *response) clearDeadline() error { return r.setDeadline(time.Time{}) }

// setDeadline sets the deadline of writes, unless the stream has ended. If a middleware prevents
// setting it, the stream works without it.
func (r *response) setDeadline(deadline time.Time) error {
	err := r.applyDeadline(deadline)
	if r.ctx.Err() != nil { // this call may have undone an interrupt
		r.interrupt()
	}
	return err
}

// interrupt ends a blocked write soon. It is called when the stream's context has ended.
func (r *response) interrupt() {
	_ = r.applyDeadline(time.Now().Add(finalWriteTimeout)) // see setDeadline
}

func (r *response) applyDeadline(deadline time.Time) error {
	err := http.NewResponseController(r.w).SetWriteDeadline(deadline)
	if err == nil && r.hangUp != nil && !deadline.IsZero() {
		r.hangUp.Reset(time.Until(deadline) + resetTimeout)
	}
	return err
}
