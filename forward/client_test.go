package forward_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// unfinished begins the reply that its path names, and waits for the end of the request.
func unfinished(w http.ResponseWriter, r *http.Request) {
	switch io.Copy(io.Discard, r.Body); r.URL.Path {
	case "/events":
		beginEvents(w)
	case "/download":
		io.WriteString(w, "half")
		w.(http.Flusher).Flush()
	}
	<-r.Context().Done()
}

// renewingWriter gives each write its own deadline.
type renewingWriter struct{ sealedWriter }

func (w renewingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w renewingWriter) Write(p []byte) (int, error) {
	http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Minute))
	return w.ResponseWriter.Write(p)
}

func TestCutReplyBehindRecovery(t *testing.T) {
	same := func(w http.ResponseWriter) http.ResponseWriter { return w }
	old := func(w http.ResponseWriter) http.ResponseWriter { return oldWriter{sealedWriter{w}, w.(http.Hijacker)} }
	renewing := func(w http.ResponseWriter) http.ResponseWriter { return renewingWriter{sealedWriter{w}} }
	sealed := func(w http.ResponseWriter) http.ResponseWriter { return sealedWriter{w} }

	for _, c := range []struct {
		name     string
		http2    bool
		wrap     func(http.ResponseWriter) http.ResponseWriter
		want     string
		warnings int
	}{
		{"HTTP1", false, same, "200 half broken", 0},
		{"HTTP2", true, same, "200 half broken", 0},
		{"renewed deadlines", false, renewing, "200 half broken", 0},
		{"only Hijack", false, old, "200 half broken", 0},
		{"hidden connection", false, sealed, "200 half", len(entries)},
	} {
		t.Run(c.name, func(t *testing.T) {
			withSite(t, false, func(t *testing.T, s *site) {
				if s.outer = recovering(c.wrap); c.http2 {
					s.useHTTP2()
				}
				s.listen(entries...)
				stop := s.serve("alpha", unfinished)

				var wg sync.WaitGroup
				for _, name := range append(entries, entries...) {
					wg.Go(func() { s.expect(name, "/download", c.want) })
					time.Sleep(time.Second)
				}
				stop()
				wg.Wait()

				if time.Sleep(time.Second); s.log.count("forward_test.sealedWriter") != c.warnings {
					t.Errorf("want %d warnings that name the writer, one for each node", c.warnings)
				}
			})
		})
	}
}

// TestCutReplyWithoutChunks: nginx asks with HTTP/1.0 unless it is told otherwise.
func TestCutReplyWithoutChunks(t *testing.T) {
	node := kithtest.Start(t, 1, sim.Quietly()).Nodes()[0]
	front := forward.Leader(node, node.Group("site"), forward.MaxWait(time.Minute))
	var leading sync.WaitGroup
	t.Cleanup(leading.Wait)
	leading.Go(func() {
		node.Group("site").Lead(t.Context(), 1, func(ctx context.Context) error {
			return front.Serve(ctx, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.(http.Flusher).Flush()
				panic(http.ErrAbortHandler)
			}))
		})
	})

	server := httptest.NewServer(front)
	defer server.Close()
	conn := sim.NoError(net.Dial("tcp", server.Listener.Addr().String()))
	defer conn.Close()

	io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	if reply, err := io.ReadAll(conn); err == nil {
		t.Errorf("the reply looks whole: %q", reply)
	}
}

// loggedWriter is the writer of an access log.
type loggedWriter struct {
	sealedWriter
	status int
}

func (w *loggedWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}
func (w *loggedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func TestHangUpIsNoFault(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		logged := make(chan string, 1)
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.RawQuery == "sealed" {
					w = sealedWriter{w}
				}
				log := &loggedWriter{sealedWriter: sealedWriter{w}}
				defer func() { logged <- fmt.Sprint(log.status, " ", w.Header()["Kith-Outcome"], " ", recover()) }()
				next.ServeHTTP(log, r)
			})
		}
		check := func(path, want string) {
			describe(s.client.Do(sim.NoError(http.NewRequestWithContext(sim.WithTimeout(t, time.Second), "GET", s.url("charlie", path), nil))))
			if got := <-logged; got != want {
				t.Errorf("%s: the log has %q, want %q", path, got, want)
			}
		}

		s.listen("charlie")
		check("/waiting", "499 [not-done] <nil>")

		s.serve("alpha", unfinished)
		check("/silent", "499 [unknown] <nil>")
		check("/silent?sealed", "499 [unknown] <nil>")
		check("/events", "0 [] <nil>")
		check("/events?sealed", "0 [] <nil>")
		check("/download", "0 [] <nil>")
	})
}

// TestProgramCancelsRequest: the client still waits, so it must learn of the failure.
func TestProgramCancelsRequest(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.URL.RawQuery == "sealed" {
					w = sealedWriter{w}
				}
				ctx, cancel := context.WithCancel(r.Context())
				time.AfterFunc(time.Second, cancel)
				next.ServeHTTP(w, r.WithContext(ctx))
			})
		}

		s.listen("charlie")
		s.expect("charlie", "/waiting", "503 not-done")

		s.server = func(h *http.Server) { h.BaseContext = func(net.Listener) context.Context { return s.ctx } }
		s.listen("bravo")
		s.expect("bravo", "/waiting?sealed", "503 not-done")

		s.serve("alpha", unfinished)
		s.expect("charlie", "/silent", "504 unknown")
		s.expect("charlie", "/download", "200 half broken")
		s.expect("charlie", "/download?sealed", "200 half broken")
		s.expect("charlie", "/events?sealed", "200", "broken")
	})
}

// bufferingWriter collects a reply, and also leads to the connection.
type bufferingWriter struct {
	*httptest.ResponseRecorder
	inner http.ResponseWriter
}

func (w bufferingWriter) Unwrap() http.ResponseWriter { return w.inner }

func TestMiddlewareGivesUpOnHandler(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				ctx, cancel := context.WithTimeout(r.Context(), time.Second)
				defer cancel()
				s.wg.Go(func() {
					defer func() { recover() }()
					next.ServeHTTP(bufferingWriter{httptest.NewRecorder(), w}, r.WithContext(ctx))
				})
				<-ctx.Done()
				w.WriteHeader(http.StatusTeapot)
			})
		}
		s.listen("charlie")
		s.serve("alpha", unfinished)

		for range 2 { // on one connection
			s.expect("charlie", "/download", "418")
		}
	})
}

func TestCutReplyToClientThatDoesNotRead(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		var running atomic.Int64
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				running.Add(1)
				defer running.Add(-1)
				next.ServeHTTP(w, r)
			})
		}
		s.listen(entries...)
		stop := s.serve("alpha", func(w http.ResponseWriter, _ *http.Request) { io.Copy(w, new(endless)) })
		for _, name := range entries {
			defer sim.NoError(s.client.Get(s.url(name, "/"))).Body.Close()
		}

		stop()
		if time.Sleep(5 * time.Second); running.Load() != 0 {
			t.Errorf("%d requests still run", running.Load())
		}
	})
}

// countingWriter sees what a cache would store.
type countingWriter struct {
	loggedWriter
	size int
}

func (w *countingWriter) Write(p []byte) (int, error) {
	w.size += len(p)
	return w.ResponseWriter.Write(p)
}

func TestMiddlewareSeesWritesAfterHangUp(t *testing.T) {
	forBothProtocols(t, func(t *testing.T, s *site) {
		seen := make(chan string, 2)
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				cache := new(countingWriter)
				cache.ResponseWriter = w
				defer func() { seen <- fmt.Sprint(cache.size, recover()) }()
				next.ServeHTTP(cache, r)
			})
		}
		s.serveAllWays(func(w http.ResponseWriter, r *http.Request) {
			unfinished(w, r)
			_, err := w.Write(make([]byte, 1e6))
			seen <- fmt.Sprintln("write fails:", err != nil)
		})

		s.compare("write fails: true\n1000004 <nil>", func(node string) string {
			describe(s.open(sim.WithTimeout(t, time.Second), node, "/download"))
			return <-seen + <-seen
		})
	})
}
