package acomm

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"
)

// DefaultTimeout is how long a Tracker waits for a response unless told otherwise, and for the client of a stream.
const DefaultTimeout = time.Minute

// Tracker receives responses at a unix socket and passes each to the request with its ID. It is safe for concurrent
// use.
type Tracker struct {
	// Audience applies to the socket for responses, and to those of streams. Set it before Start.
	Audience Audience

	path string
	log  *slog.Logger

	mu      sync.Mutex
	server  *Server // nil while it does not run
	ctx     context.Context
	abort   context.CancelFunc
	pending map[string]*pending
	open    sync.WaitGroup // requests and streams

	offers    context.Context // ends with ctx, or with EndOffers
	endOffers context.CancelFunc
}

type pending struct {
	done  func(Response)
	timer *time.Timer
}

// NewTracker returns a tracker that will listen at path.
func NewTracker(path string, log *slog.Logger) *Tracker {
	return &Tracker{path: path, log: log, pending: make(map[string]*pending)}
}

// URL returns the hook for requests whose responses the tracker is to receive.
func (t *Tracker) URL() *url.URL { return UnixURL(t.path) }

// Start begins to listen. It does nothing if the tracker runs.
func (t *Tracker) Start() error {
	t.mu.Lock()
	started := t.server != nil
	t.mu.Unlock()
	if started {
		return nil
	}
	server, err := t.Audience.Serve(t.path, t.receive)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.server = server
	t.ctx, t.abort = context.WithCancel(context.Background())
	t.offers, t.endOffers = context.WithCancel(t.ctx)
	return nil
}

// Stop waits until all requests have a response or have timed out, and all streams are read. When ctx ends, it ends
// them. No further requests are tracked.
func (t *Tracker) Stop(ctx context.Context) {
	t.mu.Lock()
	server := t.server
	t.server = nil
	t.mu.Unlock()
	if server == nil {
		return
	}
	stop := context.AfterFunc(ctx, func() {
		t.abort()
		for _, id := range t.ids() {
			t.Deliver(Response{ID: id, Error: "the receiver of the response has stopped"})
		}
	})
	t.open.Wait()
	stop()
	t.abort()
	server.Close()
}

func (t *Tracker) ids() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.pending))
}

// Len returns the number of requests without a response.
func (t *Tracker) Len() int { return len(t.ids()) }

// Track calls done with the response to the request id: once, on another goroutine. If the timeout
// passes first, done gets a response with an error. A timeout that is not positive means
// DefaultTimeout.
func (t *Tracker) Track(id string, timeout time.Duration, done func(Response)) error {
	if timeout <= 0 {
		timeout = DefaultTimeout
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.server == nil:
		return errors.New("failed to track request in unstarted tracker")
	case t.pending[id] != nil:
		return errors.New("request id already traacked") // spelt as in the original, which callers may compare
	}
	p := &pending{done: done}
	p.timer = time.AfterFunc(timeout, func() { t.deliver(p, Response{ID: id, Error: "response timeout"}) })
	t.pending[id] = p
	t.open.Add(1)
	return nil
}

// Forget ends the tracking of a request, whose done is then not called. It returns false if it was not tracked.
func (t *Tracker) Forget(id string) bool {
	p := t.take(id, nil)
	if p == nil {
		return false
	}
	t.open.Done()
	return true
}

// Deliver passes a response to its request and reports whether that was tracked. It blocks until done returns.
func (t *Tracker) Deliver(r Response) bool { return t.deliver(nil, r) }

// deliver passes a response to its request. If the argument only is not nil, it must be that
// request, or nothing is delivered.
func (t *Tracker) deliver(only *pending, r Response) bool {
	p := t.take(r.ID, only)
	if p == nil {
		return false
	}
	defer t.open.Done()
	p.done(r)
	return true
}

func (t *Tracker) take(id string, only *pending) *pending {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.pending[id]
	if p == nil || only != nil && p != only {
		return nil
	}
	p.timer.Stop()
	delete(t.pending, id)
	return p
}

// receive accepts a response. It acknowledges responses to unknown requests, too, as the original
// does.
func (t *Tracker) receive(payload []byte) (Response, func()) {
	var r Response
	if err := json.Unmarshal(payload, &r); err != nil {
		return Response{Error: err.Error()}, nil
	}
	return Response{}, func() {
		if !t.Deliver(r) {
			t.log.Warn("response to an unknown request", "id", r.ID)
		}
	}
}
