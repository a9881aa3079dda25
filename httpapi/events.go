package httpapi

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/httpwire"
)

// wantsEvents reports whether the client accepts server-sent events.
func wantsEvents(r *http.Request) bool {
	for kind := range strings.SplitSeq(strings.Join(r.Header.Values("Accept"), ","), ",") {
		kind, _, _ = strings.Cut(kind, ";")
		if strings.EqualFold(strings.TrimSpace(kind), "text/event-stream") {
			return true
		}
	}
	return false
}

// requireEvents refuses requests for a stream without the header Accept.
func requireEvents(r *http.Request) error {
	if wantsEvents(r) {
		return nil
	}
	return refuse(http.StatusNotAcceptable, "this is a stream: send Accept: text/event-stream")
}

// checkNoBody refuses a request with a body: until it is read, the server does not notice that the
// client is gone.
func checkNoBody(r *http.Request) error {
	if r.ContentLength != 0 {
		return invalid("this request takes no body")
	}
	return nil
}

// streamBuffer is how many values of its sources a stream reads ahead, so that small events share a
// write.
const streamBuffer = 4

// serveStream answers r with events until a source or send fails, the client is gone or reads too
// slowly, or the node or the server ends. Each source runs on a goroutine of its own; send turns
// its values into events.
func serveStream[T any](h *Handler, w http.ResponseWriter, r *http.Request, send func(*eventStream, T) error, sources ...func(context.Context) iter.Seq2[T, error]) error {
	if err := checkNoBody(r); err != nil {
		return err
	}

	release, err := h.streams.takeFor(r, "event streams")
	if err != nil {
		return err
	}
	defer release()

	ctx, cancel := waitContext(w, r, 0)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	s := &eventStream{w: w, rc: http.NewResponseController(w), timeout: h.writeTimeout}
	s.open()

	type item struct {
		value T
		err   error
	}

	items := make(chan item, streamBuffer)
	for _, source := range sources {
		running.Go(func() {
			for value, err := range source(ctx) {
				select {
				case items <- item{value, err}:
				case <-ctx.Done():
					return
				}
			}
		})
	}

	heartbeat := time.NewTicker(h.heartbeat)
	defer heartbeat.Stop()
	for err == nil && s.err == nil {
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-heartbeat.C:
			s.write([]byte(": heartbeat\n\n"))
		case i := <-items:
			s.more = len(items) > 0
			if err = i.err; err == nil {
				err = send(s, i.value)
			}
			s.flush() // send may have written nothing after an event that was held back
		}
	}

	if s.err != nil {
		h.log.Debug("http stream failed", "remote", r.RemoteAddr, "error", s.err)
	} else if r.Context().Err() == nil || errors.Is(err, errShutdown) {
		s.more = false
		s.send("", httpwire.EventEnd, httpwire.Ending{Reason: err.Error()})
	}
	return nil
}

// eventStream writes server-sent events.
type eventStream struct {
	w        http.ResponseWriter
	rc       *http.ResponseController
	timeout  time.Duration // of one write: a client that does not read is disconnected
	more     bool          // another value of a source is ready
	buffered bool          // something was written but not flushed
	err      error         // of the first write that failed
}

func (s *eventStream) open() {
	s.w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
	s.w.Header().Set("X-Accel-Buffering", "no") // nginx would delay events
	s.w.WriteHeader(http.StatusOK)
	s.write([]byte(": kith\n\n"))
}

// send sends an event. A client can resume the stream after one with an ID.
func (s *eventStream) send(id, event string, data any) error {
	return s.sendEncoded(encodeEvent(id, event, data))
}

// sendEncoded sends an event, unless encoding it has failed with err.
func (s *eventStream) sendEncoded(e *encoding, err error) error {
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(e) // other streams find it for as long
	return s.write(e.parts...)
}

func (s *eventStream) write(parts ...[]byte) error {
	s.rc.SetWriteDeadline(time.Now().Add(s.timeout))
	for _, part := range parts {
		if _, s.err = s.w.Write(part); s.err != nil {
			return s.err
		}
	}
	s.buffered = true

	s.flush()
	return s.err
}

// flush sends what is buffered, unless more may follow at once.
func (s *eventStream) flush() {
	if s.buffered && !s.more && s.err == nil {
		s.buffered = false
		s.err = s.rc.Flush()
	}
}
