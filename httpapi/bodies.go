package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/kv"
)

const (
	// maxBodies bounds the bodies of all requests in progress, in bytes.
	maxBodies = 64 << 20
	// firstRead is how much memory a body gets before any of it has arrived. Bodies up to this size
	// are always accepted.
	firstRead = 4 << 10
)

// bodyMemory counts the bytes of request bodies in memory. When they exceed maxBodies, it ends the
// oldest incomplete upload of the address that uses most. So a client that sends slowly loses its
// own uploads, and does not keep others from writing. The zero value is ready to use.
type bodyMemory struct {
	atomic.Int64

	mu      sync.Mutex // guards uploads, and the marked fields of each upload
	uploads []*upload  // incomplete uploads larger than firstRead, oldest first
}

// upload is the body of one request.
type upload struct {
	client netip.Addr
	// interrupt ends a read in progress. The goroutine that evicts the upload calls it, and then
	// closes interrupted.
	interrupt   func()
	interrupted chan struct{}

	// Guarded by bodyMemory.mu.
	counted int64
	evicted bool
}

var errBodiesFull = fmt.Errorf("%w: the requests in progress have more than %d bytes", kith.ErrOverloaded, maxBodies)

// add counts n more bytes of u. It fails if u was evicted, or there is no room for it.
func (m *bodyMemory) add(u *upload, n int64) error {
	m.mu.Lock()
	if u.evicted {
		m.mu.Unlock()
		return errBodiesFull
	}

	m.Add(n)
	u.counted += n
	if u.counted > firstRead && u.interrupted == nil {
		u.interrupted = make(chan struct{})
		m.uploads = append(m.uploads, u)
	}

	var evicted []*upload
	for u.counted > firstRead && m.Load() > maxBodies {
		evicted = append(evicted, m.evictLocked())
	}
	m.mu.Unlock()

	for _, other := range evicted {
		other.interrupt()
		close(other.interrupted)
	}
	if slices.Contains(evicted, u) {
		return errBodiesFull
	}
	return nil
}

// evictLocked stops counting the oldest upload of the address that uses most, and returns it.
func (m *bodyMemory) evictLocked() *upload {
	used := make(map[netip.Addr]int64)
	for _, u := range m.uploads {
		used[u.client] += u.counted
	}

	victim := 0
	for i, u := range m.uploads {
		if used[u.client] > used[m.uploads[victim].client] {
			victim = i
		}
	}

	u := m.uploads[victim]
	m.uploads = slices.Delete(m.uploads, victim, victim+1)
	m.Add(-u.counted)
	u.counted, u.evicted = 0, true
	return u
}

// finish ends the reading of u, and returns how many bytes remain counted. It fails if u was
// evicted.
func (m *bodyMemory) finish(u *upload) (counted int64, err error) {
	m.mu.Lock()
	counted, evicted := u.counted, u.evicted
	if u.interrupted != nil {
		m.uploads = slices.DeleteFunc(m.uploads, func(other *upload) bool { return other == u })
	}
	m.mu.Unlock()

	if evicted {
		<-u.interrupted // interrupt uses the request
		return 0, errBodiesFull
	}
	return counted, nil
}

// read reads size bytes, or the whole body if size is -1, and counts them as they arrive. So a
// client that announces a large body and sends nothing takes no memory, and no part of maxBodies.
// It calls admit before it reads more than firstRead.
func (m *bodyMemory) read(u *upload, body io.Reader, size int64, admit func() error) ([]byte, error) {
	next := func(n int64) int64 {
		if size >= 0 {
			return min(n, size)
		}
		return n
	}

	data := make([]byte, 0, next(firstRead))
	for int64(len(data)) != size {
		if len(data) == cap(data) {
			if len(data) == firstRead {
				if err := admit(); err != nil {
					return nil, err
				}
			}
			data = append(make([]byte, 0, next(2*int64(cap(data)))), data...)
		}

		n, err := body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if err := m.add(u, int64(n)); err != nil {
			return nil, err
		}
		if errors.Is(err, io.EOF) && (size < 0 || int64(len(data)) == size) {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return data, nil
}

// readBody reads the body of r, which counts against maxBodies until the end of the request. A body
// that ends early is an error, never a shorter value. It is called after all other parameters were
// read, and fails if any of them is invalid.
func (h *Handler) readBody(w http.ResponseWriter, r *http.Request, p *parameters, limit int64) (data []byte, err error) {
	return h.readInto(&h.bodies, w, r, p, limit)
}

// readInto is like readBody, but charges the body to the given counter. Requests that wait for
// other clients have their own counter, so that they never block writes.
func (h *Handler) readInto(memory *bodyMemory, w http.ResponseWriter, r *http.Request, p *parameters, limit int64) (data []byte, err error) {
	if p.err != nil {
		return nil, p.err
	}
	if r.ContentLength > limit {
		return nil, notDone(fmt.Errorf("%w: the body has %d bytes, the limit is %d", kv.ErrTooLarge, r.ContentLength, limit))
	}

	began := time.Now()
	u := &upload{
		client:    connlimit.Host(r.RemoteAddr),
		interrupt: func() { http.NewResponseController(w).SetReadDeadline(time.Now()) },
	}
	var slow *time.Timer
	data, err = memory.read(u, http.MaxBytesReader(w, r.Body, limit), r.ContentLength, func() (err error) {
		if httpwire.IsKeyRequest(r.Method, r.URL.Path) {
			slow, err = h.admitUpload(r, p)
		}
		return err
	})
	if slow != nil {
		slow.Stop()
	}

	counted, evicted := memory.finish(u)
	if evicted != nil {
		err = evicted
		w.Header().Set("Connection", "close") // the connection cannot be read any more
	}
	if err == nil {
		context.AfterFunc(r.Context(), func() { memory.Add(-counted) })
	} else {
		memory.Add(-counted)
	}

	if err != nil || time.Since(began) > time.Second { // the time for reading was part of the time for the reply
		http.NewResponseController(w).SetWriteDeadline(time.Now().Add(maxTimeout + h.writeTimeout))
	}
	if err == nil {
		return data, h.checkSessionAgain(r)
	}
	if errors.Is(err, kith.ErrOverloaded) {
		return nil, notDone(err)
	}

	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		err = fmt.Errorf("%w: the body has more than %d bytes", kv.ErrTooLarge, limit)
	} else if errors.Is(err, os.ErrDeadlineExceeded) {
		err = fmt.Errorf("%w: the body is incomplete", httpwire.ErrTimeout)
	} else {
		err = fmt.Errorf("%w: the body is incomplete: %w", kv.ErrInvalid, err)
	}
	return nil, notDone(err)
}
