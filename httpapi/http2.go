package httpapi

import (
	"net/http"

	"github.com/kith-go/kith/internal/api/httpwire"
)

// acceptHTTP2 lets clients that insist on HTTP/2 watch many keys and slots on one connection. All else
// needs HTTP/1.1, because sessions and their time-outs belong to connections.
func (h *Handler) acceptHTTP2(srv *http.Server) {
	srv.Protocols = new(http.Protocols)
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetHTTP2(true)
	srv.Protocols.SetUnencryptedHTTP2(true)
	srv.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams: httpwire.SharedStreams,
		WriteByteTimeout:     h.writeTimeout,
		// The least that package http allows: these requests have no body.
		MaxReadFrameSize:              16 << 10,
		MaxReceiveBufferPerConnection: 64 << 10,
	}

	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor > 1 && h.auth.check(r, h.auth.pages) != nil {
			// Each request stays in memory until its reply is read, so accept no further requests.
			w.Header().Set("Connection", "close")
		}
		if r.ProtoMajor > 1 && !isShareable(r) {
			h.fail(w, r, refuse(http.StatusHTTPVersionNotSupported,
				"HTTP/2 serves only GET of /watches, /livez and the streams of single slots, without %s: use HTTP/1.1",
				httpwire.ClientHeader))
			return
		}

		if c, ok := r.Context().Value(connKey{}).(*conn); ok && r.ProtoMajor > 1 {
			c.shared.Store(true)
		}
		h.ServeHTTP(w, r)
	})
}

// Write implements net.Conn. With HTTP/2 it lets the other streams run first, so that their events
// share the next write. Package http would make a system call for each.
func (c *conn) Write(p []byte) (int, error) {
	if c.shared.Load() {
		c.late.Yield()
	}
	return c.Conn.Write(p)
}

func isShareable(r *http.Request) bool {
	segment, _ := cutPath(r.URL.Path)
	served := segment == "watches" || segment == "livez" || isSlotStream(r)
	return served && r.Method == http.MethodGet && r.Header.Get(httpwire.ClientHeader) == ""
}
