package proxy

import (
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

// lastReadTimeout is how long the end of a reply waits for a client that has paused its upload.
const lastReadTimeout = time.Second

// upload is the body of a request, which the target may still read while it replies.
type upload struct {
	io.ReadCloser
	complete atomic.Bool
	overlaps bool // an HTTP/1 reply began before the upload was complete
}

// Read implements [io.Reader].
func (u *upload) Read(p []byte) (int, error) {
	n, err := u.ReadCloser.Read(p)
	if err == io.EOF {
		u.complete.Store(true)
	}
	return n, err
}

// beginReply keeps the upload of r going. With HTTP/1, package http would otherwise discard up to
// 256 KiB of it.
func (u *upload) beginReply(w http.ResponseWriter, r *http.Request, reply *http.Response) {
	if r.ProtoMajor != 1 || r.ContentLength == 0 || reply.StatusCode == http.StatusSwitchingProtocols {
		return
	}

	_ = http.NewResponseController(w).EnableFullDuplex() // if this fails, the header below has the same effect
	if u.overlaps = !u.complete.Load(); u.overlaps {
		reply.Header.Set("Connection", "close") // unread body bytes must not be parsed as the next request
	}
}

// endReply waits for the transport's last read of a chunked upload. Package http would interrupt that
// read and reset the connection, and a client that reads only after its upload would lose the reply.
func (u *upload) endReply(w http.ResponseWriter, r *http.Request) {
	if !u.overlaps || r.ContentLength > 0 || u.complete.Load() {
		return
	}

	rc := http.NewResponseController(w)
	if rc.SetReadDeadline(time.Now().Add(lastReadTimeout)) == nil {
		u.Read(nil) // blocks until the transport's read has returned
		rc.SetReadDeadline(time.Time{})
	}
}
