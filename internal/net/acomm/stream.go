package acomm

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"time"

	"github.com/kith-go/kith/internal/base/redact"
)

const (
	// stallTimeout limits each write to the client of a stream after [Tracker.EndOffers].
	stallTimeout = 3 * time.Second
	// streamChunk is the size of such a write, in bytes.
	streamChunk = 32 << 10
)

// Offer creates a socket in dir whose first client receives what src contains. It removes the socket and closes src
// afterwards, or if no client connects within DefaultTimeout. It does not block.
func (t *Tracker) Offer(dir string, src io.ReadCloser) (*url.URL, error) {
	ctx, offers, err := t.begin()
	if err != nil {
		src.Close()
		return nil, err
	}
	path := filepath.Join(dir, rand.Text()[:12]+".sock")
	ln, err := t.Audience.Listen(path)
	if err != nil {
		src.Close()
		t.open.Done()
		return nil, err
	}
	go func() {
		defer t.open.Done()
		defer src.Close()
		if err := serveOnce(ctx, offers, ln, src); err != nil {
			t.log.Warn("a stream was not read to its end", "socket", path, "error", err)
		}
	}()
	return UnixURL(path), nil
}

// begin counts a stream in t.open and returns the contexts that end it and its offer.
func (t *Tracker) begin() (ctx, offers context.Context, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.server == nil {
		return nil, nil, errors.New("failed to stream data in unstarted tracker")
	}
	t.open.Add(1)
	return t.ctx, t.offers, nil
}

// serveOnce copies src to the first client of ln and closes ln.
func serveOnce(ctx, offers context.Context, ln *net.UnixListener, src io.Reader) error {
	defer ln.Close()
	_ = ln.SetDeadline(time.Now().Add(DefaultTimeout))
	defer context.AfterFunc(offers, func() { ln.Close() })()
	conn, err := ln.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	defer context.AfterFunc(offers, func() { _ = conn.SetWriteDeadline(time.Now().Add(stallTimeout)) })()
	_, err = io.Copy(streamWriter{conn, offers}, src)
	return err
}

// streamWriter writes to the client of a stream. Once the context offers has ended, a write fails
// if the client stops reading.
type streamWriter struct {
	conn   net.Conn
	offers context.Context
}

func (w streamWriter) Write(p []byte) (n int, err error) {
	for n < len(p) && err == nil {
		if w.offers.Err() != nil {
			_ = w.conn.SetWriteDeadline(time.Now().Add(stallTimeout))
		}

		var written int
		written, err = w.conn.Write(p[n:min(len(p), n+streamChunk)])
		n += written
	}
	return n, err
}

// EndOffers closes the streams that have no client. From then on, a stream also ends if its client
// reads nothing for three seconds. It does not block, and applies until the next Start.
func (t *Tracker) EndOffers() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.endOffers != nil {
		t.endOffers()
	}
}

// OpenStream opens the stream at a unix socket or HTTP server for reading. It fails when ctx ends.
func OpenStream(ctx context.Context, from *url.URL) (io.ReadCloser, error) {
	switch from.Scheme {
	case "unix":
		return dial(ctx, from.Path)
	case "http", "https":
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, from.String(), nil)
		if err != nil {
			return nil, redact.Error(err)
		}
		response, err := httpClient().Do(r)
		if err != nil {
			return nil, redact.Error(err)
		}
		if response.StatusCode != http.StatusOK {
			response.Body.Close()
			return nil, errors.New(response.Status)
		}
		return response.Body, nil
	}
	return nil, errors.New("unknown url type")
}

// StreamHandler answers GET /stream?addr=URL with the stream at this URL, if allowed accepts it.
func StreamHandler(allowed func(*url.URL) bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		from, err := url.ParseRequestURI(r.URL.Query().Get("addr"))
		if err != nil || !allowed(from) {
			http.Error(w, "invalid addr", http.StatusBadRequest)
			return
		}
		stream, err := OpenStream(r.Context(), from)
		if err != nil {
			http.Error(w, "failed to stream data", http.StatusInternalServerError)
			return
		}
		defer stream.Close()
		if _, err := io.Copy(w, stream); err != nil {
			panic(http.ErrAbortHandler) // so that the client does not mistake a partial stream for a complete one
		}
	}
}

// HTTPStreamURL returns the URL under which a StreamHandler at base serves the stream.
func HTTPStreamURL(base, stream *url.URL) *url.URL {
	u := *base
	query := u.Query()
	query.Set("addr", stream.String())
	u.RawQuery = query.Encode()
	return &u
}
