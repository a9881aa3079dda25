package acomm

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/redact"
	"github.com/kith-go/kith/internal/net/acomm"
)

// Tracker receives responses at a unix socket and passes each to its request. It is safe for concurrent use. It must be
// created with NewTracker and started.
type Tracker struct {
	tracker *acomm.Tracker
	streams *url.URL // for ProxyStreamHTTPURL; may be nil
	timeout time.Duration
	tempDir string // to remove with the socket
}

// NewTracker returns a tracker for responses that arrive at the socket socketPath, or at a socket in
// a temporary directory if socketPath is empty. httpStreamURL is where ProxyStreamHandler is served;
// it may be nil. defaultTimeout applies to requests without a timeout; if it is not positive, the
// default is one minute.
func NewTracker(socketPath string, httpStreamURL *url.URL, defaultTimeout time.Duration) (*Tracker, error) {
	t := &Tracker{streams: httpStreamURL, timeout: defaultTimeout}
	if socketPath == "" {
		dir, err := os.MkdirTemp("", "acomm-")
		if err != nil {
			return nil, err
		}
		t.tempDir, socketPath = dir, filepath.Join(dir, "response.sock")
	}
	t.tracker = acomm.NewTracker(socketPath, slog.Default())
	return t, nil
}

// Start begins to receive responses. It replaces the socket of a process that was killed.
func (t *Tracker) Start() error { return t.tracker.Start() }

// streamGrace is how long Stop waits for the client of a stream that was just offered.
const streamGrace = time.Second

// Stop blocks until all requests have a response or have timed out, and all streams that are being
// read have ended. After a second, it closes the streams that have no client. From then on, it also
// closes streams whose client reads nothing for three seconds. Then it removes the socket. Further
// requests are not tracked.
func (t *Tracker) Stop() {
	defer time.AfterFunc(streamGrace, t.tracker.EndOffers).Stop()
	t.tracker.Stop(context.Background())
	if t.tempDir != "" {
		os.Remove(t.tempDir)
	}
}

// URL returns the response hook for requests.
func (t *Tracker) URL() *url.URL { return t.tracker.URL() }

// Addr returns the path of the socket.
func (t *Tracker) Addr() string { return t.URL().Path }

// TrackRequest calls the handlers of req when its response arrives. If no response arrives before
// the timeout, the request fails with the error "response timeout". Call TrackRequest before sending
// the request. It fails if the tracker does not run or if a request with the same ID is tracked.
func (t *Tracker) TrackRequest(req *Request, timeout time.Duration) error {
	return t.track(req, timeout, req.HandleResponse)
}

func (t *Tracker) track(req *Request, timeout time.Duration, done func(*Response)) error {
	switch {
	case t == nil:
		return errors.New("missing tracker")
	case req == nil:
		return errNoRequest
	}

	if timeout <= 0 {
		timeout = t.timeout
	}
	return t.tracker.Track(req.ID, timeout, func(m acomm.Response) { done(fromMessage(m)) })
}

// RemoveRequest ends the tracking of a request that could not be sent. Its handlers are not called. It returns false if
// the request was not tracked.
func (t *Tracker) RemoveRequest(req *Request) bool {
	return t != nil && req != nil && t.tracker.Forget(req.ID)
}

// NumRequests returns the number of tracked requests.
func (t *Tracker) NumRequests() int { return t.tracker.Len() }

// HandleResponse passes a response to its request, as if it had arrived at the socket. It blocks until the handler
// returns. It ignores nil.
func (t *Tracker) HandleResponse(resp *Response) {
	if resp != nil {
		t.tracker.Deliver(resp.message())
	}
}

// ProxyUnix returns a request whose response hook is a unix socket. If req has another kind of hook,
// the tracker receives the response and forwards it to that hook, after converting any stream URL
// with ProxyStreamHTTPURL. The returned request is tracked and must not be passed to TrackRequest.
// After an error, the request is nil.
func (t *Tracker) ProxyUnix(req *Request, timeout time.Duration) (*Request, error) {
	switch {
	case req == nil:
		return nil, errNoRequest
	case req.ResponseHook == nil:
		return nil, errors.New("missing response hook")
	case req.ResponseHook.Scheme == "unix":
		return req, nil
	}

	err := t.track(req, timeout, func(resp *Response) {
		if resp.StreamURL != nil && t.streams != nil {
			resp.StreamURL = acomm.HTTPStreamURL(t.streams, resp.StreamURL)
		}
		if err := req.Respond(resp); err != nil {
			slog.Warn("the response was not accepted", "request", req.ID, "hook", redact.URL(req.ResponseHook.String()), "error", err)
		}
	})
	if err != nil {
		return nil, err
	}
	return &Request{ID: req.ID, Task: req.Task, ResponseHook: t.URL(), Args: req.Args}, nil
}

// NewStreamUnix returns the URL of a new socket in dir. The socket's first client receives the
// content of src. The socket is removed afterwards, or after one minute without a client, and src is
// closed. The tracker must run. An empty dir means the directory for temporary files.
func (t *Tracker) NewStreamUnix(dir string, src io.ReadCloser) (*url.URL, error) {
	if src == nil {
		return nil, errors.New("missing stream src")
	}

	dir, err := filepath.Abs(cmp.Or(dir, os.TempDir())) // the client has another working directory
	if err != nil {
		src.Close()
		return nil, err
	}
	return t.tracker.Offer(dir, src)
}

// ProxyStreamHTTPURL returns the URL under which ProxyStreamHandler serves the stream at addr. It fails if the tracker
// was created without the URL of that handler.
func (t *Tracker) ProxyStreamHTTPURL(addr *url.URL) (*url.URL, error) {
	if t.streams == nil {
		return nil, errors.New("acomm: the tracker has no URL for streams over HTTP")
	}
	if addr == nil {
		return nil, errNoAddr
	}
	return acomm.HTTPStreamURL(t.streams, addr), nil
}
