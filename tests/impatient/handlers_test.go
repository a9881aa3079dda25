package impatient

import (
	"bytes"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"
)

// application returns the handler behind package forward. The query of a request is its caller's ID.
func (s *site) application() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/{duty}/ignore", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/{duty}/echo", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		if int64(len(body)) < r.ContentLength {
			s.t.Errorf("%s: the body ends without an error after %d bytes", s.ledger.explain(r.URL.RawQuery), len(body))
		}
		w.Write(body)
	})
	mux.HandleFunc("/{duty}/duplex", func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).EnableFullDuplex()
		if _, err := io.Copy(w, r.Body); err != nil {
			panic(http.ErrAbortHandler)
		}
	})
	mux.HandleFunc("/{duty}/download", func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 300<<10)) })
	mux.HandleFunc("/{duty}/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("/{duty}/upgrade", func(w http.ResponseWriter, _ *http.Request) {
		if conn, buffered, err := http.NewResponseController(w).Hijack(); err == nil {
			defer conn.Close()
			io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
			io.Copy(conn, buffered.Reader)
		}
	})

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.ledger.addEffect([]byte(r.URL.RawQuery))
		mux.ServeHTTP(w, r)
	})
}

// withoutCancel is middleware whose requests have a context that never ends.
func withoutCancel(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithoutCancel(r.Context())))
	})
}

// proxy passes a request to the API. It delays a POST, so that later requests overtake it, and
// completes it even if the client has hung up.
func (m *machine) proxy(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost {
		body, _ := io.ReadAll(r.Body) // the API refuses one that is incomplete
		ctx, cancel := context.WithCancel(context.WithoutCancel(r.Context()))
		defer cancel()

		r = r.WithContext(ctx)
		r.Body = io.NopCloser(bytes.NewReader(body))
		time.Sleep(4 * aWhile)
	}

	reverse := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: m.apiAddr})
	reverse.Transport, reverse.ErrorLog = m.http1, log.New(io.Discard, "", 0)
	reverse.ServeHTTP(w, r)
}
