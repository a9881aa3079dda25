package httpapi

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/base/wakeup"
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

	release, err := h.takeStream(r)
	if err != nil {
		return err
	}
	defer release()

	ctx, cancel := waitContext(w, r, 0)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	s := &eventStream{w: w, rc: http.NewResponseController(w), timeout: h.writeTimeout}
	if r.ProtoMajor > 1 { // with HTTP/2, the deadline also ends a stream that is not writing
		s.timeout += h.heartbeat
	}
	s.open()

	type item struct {
		value  T
		err    error
		notice []byte // if not nil, it is written instead of an event for value
	}

	items := make(chan item, streamBuffer)
	queue := func(i item) bool {
		select {
		case items <- i:
			return true
		case <-ctx.Done():
			return false
		}
	}

	for _, source := range sources {
		running.Go(func() {
			for value, err := range source(ctx) {
				if !queue(item{value: value, err: err}) {
					return
				}
			}
		})
	}
	running.Go(func() {
		for notice := range h.notices(ctx, r) {
			queue(item{notice: notice})
		}
	})

	for err == nil && s.err == nil {
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case i := <-items:
			s.more = len(items) > 0
			if err = i.err; i.notice != nil {
				s.write(i.notice)
			} else if err == nil {
				err = send(s, i.value)
			}
			s.flush() // send may have written nothing after an event that was held back
		}
	}

	if s.err != nil {
		h.log.Debug("http stream failed", "remote", r.RemoteAddr, "error", s.err)
	} else if r.Context().Err() == nil || errors.Is(err, errShutdown) {
		s.more = false
		s.send(httpwire.EventEnd, httpwire.Ending{Reason: err.Error()})
	}
	return nil
}

// heartbeatComment shows both sides of a stream that the connection works.
const heartbeatComment = ": heartbeat\n\n"

// notices returns what a stream says about the agent, until ctx ends: heartbeats, and whether its
// state is stale. The nodes are known from gossip, so their stream has only heartbeats.
func (h *Handler) notices(ctx context.Context, r *http.Request) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		heartbeat := time.NewTicker(h.heartbeat)
		defer heartbeat.Stop()

		var latest atomic.Pointer[staleness]
		changed := make(chan struct{}, 1)
		if r.URL.Path != "/nodes" {
			defer h.monitor.listen(func(s staleness) {
				latest.Store(&s)
				wakeup.Signal(changed)
			})()
		}

		for ok := true; ok; {
			select {
			case <-ctx.Done():
				return
			case <-heartbeat.C:
				ok = yield([]byte(heartbeatComment))
			case <-changed:
				ok = yield(encodeNotice(latest.Load().err))
			}
		}
	}
}

// encodeNotice returns the event for a state that is stale because of err, or current with nil.
func encodeNotice(err error) []byte {
	notice := httpwire.Notice{Kind: httpwire.EventCurrent}
	if err != nil {
		_, p := encodeError(err)
		notice = httpwire.Notice{Kind: httpwire.EventStale, Error: p.Error, Reason: p.Reason}
	}

	event, _ := encodeEvent("", notice.Kind, notice) // strings always encode
	return event.parts[0]
}

// eventStream writes server-sent events.
type eventStream struct {
	w        http.ResponseWriter
	rc       *http.ResponseController
	timeout  time.Duration // of one write: a client that does not read is disconnected
	extended time.Time     // when the deadline was set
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

// send sends an event that has no ID.
func (s *eventStream) send(event string, data any) error {
	return s.sendEncoded(encodeEvent("", event, data))
}

// sendEncoded sends an event, unless encoding it has failed with err.
func (s *eventStream) sendEncoded(e *encoding, err error) error {
	if err != nil {
		return err
	}
	defer runtime.KeepAlive(e) // keeps e in the cache for other streams
	return s.write(e.parts...)
}

func (s *eventStream) write(parts ...[]byte) error {
	if now := time.Now(); now.Sub(s.extended) > s.timeout/10 { // costly with HTTP/2
		s.extended = now
		s.rc.SetWriteDeadline(now.Add(s.timeout))
	}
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
