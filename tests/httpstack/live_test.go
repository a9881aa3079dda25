package httpstack

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	chimiddleware "github.com/go-chi/chi/v5/middleware"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
)

// loggingWriter is the writer of a home-made request logger. It has Flush, but no Unwrap.
type loggingWriter struct {
	http.ResponseWriter
	status *int
}

func (w loggingWriter) WriteHeader(status int) {
	*w.status = status
	w.ResponseWriter.WriteHeader(status)
}

func (w loggingWriter) Flush() { w.ResponseWriter.(http.Flusher).Flush() }

// sessionWriter has Unwrap, but no Flush, like the writer of scs's LoadAndSave.
type sessionWriter struct{ http.ResponseWriter }

func (w sessionWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func withWriter(h http.Handler, wrap func(http.ResponseWriter) http.ResponseWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeHTTP(wrap(w), r) })
}

var streamStacks = []stack{
	{"logger without Unwrap", func(h http.Handler, status *int) http.Handler {
		return withWriter(h, func(w http.ResponseWriter) http.ResponseWriter { return loggingWriter{w, status} })
	}},
	{"sessions around gin", func(h http.Handler, status *int) http.Handler {
		return withWriter(withGin(h, status), func(w http.ResponseWriter) http.ResponseWriter { return sessionWriter{w} })
	}},
	{"chi logger, gzip for streams", func(h http.Handler, _ *int) http.Handler {
		formatter := &chimiddleware.DefaultLogFormatter{Logger: slog.NewLogLogger(slog.DiscardHandler, slog.LevelInfo)}
		return chimiddleware.RequestLogger(formatter)(chimiddleware.Compress(5, "text/event-stream")(h))
	}},
}

func startHub(t *testing.T) *live.Hub {
	node := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}).Nodes()[0]
	hub := must(live.New(node, "test"))
	if err := node.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	return hub
}

// TestLiveStreams: each event arrives while the stream is open, and Shutdown ends the stream cleanly.
func TestLiveStreams(t *testing.T) {
	hub := startHub(t)
	for _, stack := range slices.Concat(commonStacks, compressors, streamStacks) {
		for _, protocol := range []protocol{http1, http2} {
			t.Run(stack.name+"/"+string(protocol), func(t *testing.T) {
				topics := []string{t.Name()}
				events := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					hub.Serve(w, r, live.Stream{Topics: topics})
				})
				server := setup{protocol: protocol}.startServer(t, stack.wrap(events, new(int)))

				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				reply := must(server.Client().Do(must(http.NewRequestWithContext(ctx, "GET", server.URL+"/events", nil))))
				defer reply.Body.Close()
				if kind := reply.Header.Get("Content-Type"); reply.StatusCode != http.StatusOK || kind != "text/event-stream" {
					t.Fatalf("got %s with the type %q", reply.Status, kind)
				}

				stream := bufio.NewReader(reply.Body)
				expectEvent(t, stream, "event: reload\n")
				for _, data := range []string{"small", strings.Repeat("large", 3000), "small again"} {
					if err := hub.Publish(ctx, live.Event{Topics: topics, Data: data}); err != nil {
						t.Fatal(err)
					}
					expectEvent(t, stream, "data: "+data+"\n")
				}

				if err := server.Config.Shutdown(ctx); err != nil {
					t.Errorf("Shutdown: %v", err)
				}
				if _, err := io.ReadAll(stream); err != nil {
					t.Errorf("the end of the stream: %v", err)
				}
			})
		}
	}
}

// expectEvent reads the next event, which must have a line. A heartbeat in between fails it, so an
// event that waits in a buffer cannot pass by being pushed out.
func expectEvent(t *testing.T, stream *bufio.Reader, line string) {
	t.Helper()
	var event string
	for !strings.HasSuffix(event, "\n\n") {
		next, err := stream.ReadString('\n')
		if err != nil {
			t.Fatalf("after %.80q: %v", event, err)
		}
		event += next
	}

	if !strings.Contains(event, line) {
		t.Fatalf("got %.80q, want %.80q", event, line)
	}
}

// http.TimeoutHandler buffers the whole response. gin's writer has Flush even then.
func TestLiveRefusesBufferingMiddleware(t *testing.T) {
	hub := startHub(t)
	events := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		hub.Serve(w, r, live.Stream{Topics: []string{"t"}})
	})

	for _, h := range []http.Handler{events, withGin(events, new(int)), withEcho(events, new(int))} {
		reply := httptest.NewRecorder()
		http.TimeoutHandler(h, 10*time.Second, "").ServeHTTP(reply, httptest.NewRequest("GET", "/events", nil))
		if reply.Code != http.StatusInternalServerError || reply.Body.Len() == 0 {
			t.Errorf("got %d: %q", reply.Code, reply.Body)
		}
	}
}
