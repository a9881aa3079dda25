package forward_test

import (
	"compress/flate"
	"compress/gzip"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/tests/sim"
)

func gzipped(w http.ResponseWriter) *gzip.Writer {
	w.Header().Set("Content-Encoding", "gzip")
	return gzip.NewWriter(w)
}

// lateReplies are written after a move or a loss has ended the context of the request.
var lateReplies = map[string]struct {
	write       func(http.ResponseWriter)
	want        string
	wantEndless string // if it differs
}{
	"status":      {write: func(w http.ResponseWriter) { w.WriteHeader(http.StatusOK) }, want: "504 unknown"},
	"empty-write": {write: func(w http.ResponseWriter) { w.Write(nil) }, want: "504 unknown"},
	"empty-copy":  {write: func(w http.ResponseWriter) { w.(io.ReaderFrom).ReadFrom(http.NoBody) }, want: "504 unknown"},
	"flush":       {write: func(w http.ResponseWriter) { http.NewResponseController(w).Flush() }, want: "504 unknown"},
	"gzip":        {write: func(w http.ResponseWriter) { gzipped(w).Close() }, want: "504 unknown kith: forward"},
	"gzip-flush": {want: "504 unknown kith: forward", write: func(w http.ResponseWriter) {
		z := gzipped(w)
		w.WriteHeader(http.StatusOK)
		z.Flush()
		w.(http.Flusher).Flush()
		z.Close()
	}},
	"deflate": {want: "504 unknown kith: forward", write: func(w http.ResponseWriter) {
		w.Header().Set("Content-Encoding", "deflate")
		z, _ := flate.NewWriter(w, flate.BestSpeed)
		z.Close()
	}},
	"flush-until-error": {want: "504 unknown", write: func(w http.ResponseWriter) {
		for http.NewResponseController(w).Flush() == nil {
			time.Sleep(100 * time.Millisecond)
		}
	}},

	"event-stream": {want: "504 unknown", wantEndless: "200", write: func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/event-stream")
		w.WriteHeader(http.StatusOK)
		w.(http.Flusher).Flush()
	}},
	"gzip-body": {want: "504 unknown", wantEndless: "200 []", write: func(w http.ResponseWriter) {
		z := gzipped(w)
		if _, err := io.WriteString(z, "[]"); err != nil {
			http.Error(w, "the reply has failed", http.StatusInternalServerError)
		}
		z.Close()
	}},
	"other-encoding": {want: "504 unknown", wantEndless: "200 " + strings.Repeat("z", 1000), write: func(w http.ResponseWriter) {
		w.Header().Set("Content-Encoding", "zstd")
		w.(io.ReaderFrom).ReadFrom(strings.NewReader(strings.Repeat("z", 1000)))
	}},

	"no-content": {write: func(w http.ResponseWriter) { w.WriteHeader(http.StatusNoContent) }, want: "204"},
	"gzip-error": {want: "409 taken", write: func(w http.ResponseWriter) {
		z := gzipped(w)
		w.WriteHeader(http.StatusConflict)
		io.WriteString(z, "taken")
		z.Close()
	}},
	"body": {want: "200 done", write: func(w http.ResponseWriter) {
		w.WriteHeader(http.StatusOK)
		w.(http.Flusher).Flush()
		io.WriteString(w, "done")
	}},
	"identity": {want: "200 done", write: func(w http.ResponseWriter) {
		w.Header().Set("Content-Encoding", "identity")
		io.WriteString(w, "done")
	}},
}

func replyLate(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	<-r.Context().Done()
	lateReplies[r.URL.Path[1:]].write(w)
}

// TestSilenceIsNoSuccess: routers and compressors complete the reply of a handler that has given up.
func TestSilenceIsNoSuccess(t *testing.T) {
	for name, fault := range map[string]func(*site){
		"deploy":  func(s *site) { s.Leave("alpha") },
		"cut off": func(s *site) { s.Partition([]string{"alpha"}) },
	} {
		t.Run(name, func(t *testing.T) {
			forBothDuties(t, func(t *testing.T, s *site) {
				s.options = []forward.Option{forward.Endless(hasEndlessQuery)}
				s.listen(entries...)
				s.serve("alpha", replyLate)

				nodes := entries
				if name == "cut off" {
					nodes = []string{"alpha"} // no reply reaches the others
				}

				var wg sync.WaitGroup
				defer wg.Wait()
				for _, node := range nodes {
					for path, c := range lateReplies {
						if c.wantEndless == "" {
							c.wantEndless = c.want
						}
						wg.Go(func() { s.expect(node, "/"+path, c.want) })
						wg.Go(func() { s.expect(node, "/"+path+"?endless", c.wantEndless) })
					}
				}
				time.Sleep(time.Second)
				fault(s)
			})
		})
	}
}

// gzipWriter is the writer of a compressor.
type gzipWriter struct {
	sealedWriter
	z *gzip.Writer
}

func (w gzipWriter) Write(p []byte) (int, error) { return w.z.Write(p) }

// TestLateBodyPassesOuterCompressor: for forward, that body is plain.
func TestLateBodyPassesOuterCompressor(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.outer = func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				z := gzipped(w)
				defer z.Close()
				next.ServeHTTP(gzipWriter{sealedWriter{w}, z}, r)
			})
		}
		s.listen(entries...)
		time.AfterFunc(time.Second, s.serve("alpha", replyLate))

		var wg sync.WaitGroup
		defer wg.Wait()
		for _, node := range entries {
			wg.Go(func() { s.expect(node, "/body", "200 done") })
			wg.Go(func() { s.expect(node, "/status", "504 unknown kith: forward") })
		}
	})
}

// TestIdleSubscriptionOpensLate: the handler has had no event, and so has not flushed before the end of
// the drain. A browser connects again after an empty stream, but not after a 504.
func TestIdleSubscriptionOpensLate(t *testing.T) {
	subscribe := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		<-r.Context().Done()

		if r.URL.Path != "/plain" {
			z := gzipped(w)
			defer z.Close()
			z.Flush()
		}
		if r.URL.Path != "/silent" {
			w.(http.Flusher).Flush()
		}
	}

	const opens, fails = "200 ", "504 unknown"
	for name, c := range map[string]struct {
		isEndless func(*http.Request) bool
		get, post string
	}{
		"default":     {nil, opens, fails},
		"endless":     {func(*http.Request) bool { return true }, opens, opens},
		"not endless": {func(*http.Request) bool { return false }, fails, fails},
	} {
		t.Run(name, func(t *testing.T) {
			withSite(t, false, func(t *testing.T, s *site) {
				s.options = []forward.Option{forward.Endless(c.isEndless)}
				s.listen(entries...)
				time.AfterFunc(time.Second, s.serve("alpha", subscribe))

				var wg sync.WaitGroup
				defer wg.Wait()
				for _, node := range entries {
					for _, r := range []struct{ method, path, want string }{
						{"GET", "/plain", c.get},
						{"GET", "/gzip", c.get},
						{"GET", "/silent", fails},
						{"POST", "/plain", c.post},
						{"POST", "/gzip", c.post},
					} {
						wg.Go(func() {
							got := describe(s.client.Do(sim.NoError(http.NewRequest(r.method, s.url(node, r.path), nil))))
							if got, _, _ = strings.Cut(got, " kith:"); got != r.want {
								t.Errorf("%s %s at %s: got %q, want %q", r.method, r.path, node, got, r.want)
							}
						})
					}
				}
			})
		})
	}
}

// TestLateBodyKeepsTrailers: without the flush, HTTP/1 sends a short body with its length, and no trailers.
func TestLateBodyKeepsTrailers(t *testing.T) {
	withSite(t, false, func(t *testing.T, s *site) {
		s.listen(entries...)
		time.AfterFunc(time.Second, s.serve("alpha", func(w http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
			w.(http.Flusher).Flush()
			io.WriteString(w, "rows")
			w.Header().Set(http.TrailerPrefix+"Complete", "no")
		}))

		var wg sync.WaitGroup
		defer wg.Wait()
		for _, node := range entries {
			wg.Go(func() {
				reply := sim.NoError(s.client.Get(s.url(node, "/")))
				if got := describe(reply, nil); got != "200 rows" || reply.Trailer.Get("Complete") != "no" {
					t.Errorf("%s: got %q with the trailers %v", node, got, reply.Trailer)
				}
			})
		}
	})
}
