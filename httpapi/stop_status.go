package httpapi

import (
	"fmt"
	"net/http"
	"sync"

	"github.com/kith-go/kith"
)

// statusPath is the only route that the unix socket serves while the node stops.
const statusPath = "/status"

// serveStopStatus replaces the API's unix socket with one that serves only the status, so that an
// operator can see what a stop waits for. Call it before the API's socket closes: then the path
// always has a listener. The returned function closes the new socket, and waits for its server.
func (s *Server) serveStopStatus(h *Handler) (stop func()) {
	ln, err := ListenSocket(s.running, s.socket)
	if err != nil {
		s.log.Info("the status is not available during the stop", "error", err)
		return func() {}
	}

	serve := func(w http.ResponseWriter, r *http.Request) { // only the owner can connect, who needs no token
		protect(w)
		w.Header().Set("Connection", "close")
		err := notDone(fmt.Errorf("%w: %w", kith.ErrClosed, errShutdown))
		if r.Method == http.MethodGet && r.URL.Path == statusPath {
			err = h.status(w, r)
		}
		if err != nil {
			h.fail(w, r, err)
		}
	}
	srv := &http.Server{
		Handler:        http.HandlerFunc(serve),
		ErrorLog:       h.errorLog,
		ReadTimeout:    headerTimeout,
		WriteTimeout:   requestTimeout,
		MaxHeaderBytes: maxHeaderBytes,
	}

	var running sync.WaitGroup
	running.Go(func() { srv.Serve(ln) })
	return func() {
		srv.Close()
		running.Wait()
	}
}
