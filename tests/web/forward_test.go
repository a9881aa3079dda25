package web

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/coder/websocket"
	"github.com/go-chi/chi/v5"
	"github.com/go-chi/chi/v5/middleware"

	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kithtest"
)

func noise(size int64) io.Reader { return io.LimitReader(rand.NewChaCha8([32]byte{}), size) }

func summarize(body []byte) string {
	if len(body) > 2000 {
		return fmt.Sprintf("%d bytes %x", len(body), sha256.Sum256(body))
	}
	return string(body)
}

// plainHandlers know nothing of kith.
var plainHandlers = map[string]http.HandlerFunc{
	"/show/{id}": func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		_, tooLarge := errors.AsType[*http.MaxBytesError](err)
		fmt.Fprintln(w, r.Method, r.Proto, r.Host, r.RequestURI, r.URL, r.Header, r.ContentLength, r.TransferEncoding, r.Close)
		fmt.Fprintln(w, "id", r.PathValue("id"), summarize(body), err, "too large", tooLarge, r.Trailer)
		fmt.Fprintln(w, "same client", r.RemoteAddr == w.Header().Get("Client"))
	},
	"/nothing": func(http.ResponseWriter, *http.Request) {},
	"/sniffed": func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>") },
	"/refused": func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no", http.StatusServiceUnavailable) },
	"/large":   func(w http.ResponseWriter, _ *http.Request) { io.Copy(w, noise(2<<20)) },
	"/moved":   func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "show/new", http.StatusFound) },
	"/file": func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "a.bin", time.Unix(1e9, 0), strings.NewReader("0123456789"))
	},
	"/headers": func(w http.ResponseWriter, _ *http.Request) {
		h := w.Header()
		h["Set-Cookie"], h["Content-Type"], h["Proxy-Authenticate"] = []string{"a=1", "b=2"}, nil, []string{"Basic"}
		h.Del("Outer")
		io.WriteString(w, "untyped")
		h.Set("Too-Late", "1")
	},
	"/trailers": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Trailer", "Sum")
		io.WriteString(w, "text")
		w.Header().Set("Sum", "1")
		w.Header().Set(http.TrailerPrefix+"Extra", "2")
	},
	"/hints": func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Link", "</a.css>")
		w.WriteHeader(http.StatusEarlyHints)
		w.WriteHeader(http.StatusNoContent)
		io.WriteString(w, "not allowed")
	},
	"/aborted": func(w http.ResponseWriter, _ *http.Request) {
		w.(http.Flusher).Flush()
		panic(http.ErrAbortHandler)
	},
	"/impatient": func(w http.ResponseWriter, r *http.Request) {
		http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		_, err := io.ReadAll(r.Body)
		fmt.Fprint(w, "timed out ", errors.Is(err, os.ErrDeadlineExceeded))
	},
	"/duplex": func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		control.EnableFullDuplex()
		for lines := bufio.NewScanner(r.Body); control.Flush() == nil && lines.Scan(); {
			fmt.Fprintln(w, lines.Text())
		}
	},
	"/events": func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		io.WriteString(w, "data: first\n\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	},
	"/socket": func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"echo"}})
		if err != nil {
			return
		}
		conn.SetReadLimit(-1)
		if kind, message, err := conn.Read(r.Context()); err == nil {
			conn.Write(r.Context(), kind, message)
		}
		conn.Close(websocket.StatusGoingAway, "goodbye")
	},
}

// dialog talks to a server, and describes what the client has seen.
type dialog func(context.Context, *httptest.Server) (string, error)

// dialogs have the same result, which contains want, however they reach the handlers.
var dialogs = []struct {
	name, want string
	do         dialog
}{
	{"get", "same client true", ask("GET /show/7", nil)},
	{"escapes", "a%2Fb?x=%zz;y", ask("DELETE /show/a%2Fb?x=%zz;y", nil)},
	{"empty query", "/show/7? ", ask("GET /show/7?", nil)},
	{"headers of proxies", "203.0.113.9", ask("GET /show/7", nil, "X-Forwarded-For", "203.0.113.9", "Proxy-Authorization", "x", "Te", "trailers", "User-Agent", "")},
	{"headers like the route", "id 7", ask("GET /show/7", nil, "Name", "other", "Count", "3", "Index", "1", "Kith-Outcome", "done")},
	{"large header", "200", ask("GET /show/7", nil, "Cookie", strings.Repeat("c", 100_000))},
	{"post", "id 7 text", ask("POST /show/7", shortBody)},
	{"large upload", "2097152 bytes", ask("PUT /show/7", func(r *http.Request) { r.Body = io.NopCloser(noise(2 << 20)) })},
	{"outer limit", "too large true", ask("POST /show/limited", shortBody)},
	{"trailers of the request", "Sum:[9]", ask("POST /show/7", func(r *http.Request) {
		r.Body, r.Trailer = io.NopCloser(iotest.OneByteReader(strings.NewReader("text"))), http.Header{"Sum": {"9"}}
	})},
	{"continue", "100 ", ask("POST /show/7", shortBody, "Expect", "100-continue")},
	{"unread body", "503", ask("POST /refused", shortBody)},
	{"read deadline", "timed out true", ask("POST /impatient", func(r *http.Request) {
		r.Body, _ = io.Pipe()
		r.ContentLength = 1 << 20
		context.AfterFunc(r.Context(), func() { r.Body.Close() })
	})},
	{"no route", "404", ask("GET /unknown", nil)},
	{"no reply", "200", ask("GET /nothing", nil)},
	{"sniffed type", "text/html", ask("GET /sniffed", nil)},
	{"head", "Content-Length:[10]", ask("HEAD /file", nil)},
	{"range", "234", ask("GET /file", nil, "Range", "bytes=2-4")},
	{"not modified", "304", ask("GET /file", nil, "If-Modified-Since", "Sat, 01 Jan 2022 00:00:00 GMT")},
	{"redirect", "/show/new", ask("GET /moved", nil)},
	{"large download", "2097152 bytes", ask("GET /large", nil)},
	{"headers of the reply", "a=1 b=2", ask("GET /headers", nil)},
	{"trailers of the reply", "Extra:[2] Sum:[1]", ask("GET /trailers", nil)},
	{"early hints", "103 </a.css>", ask("GET /hints", nil)},
	{"abort", "complete false", ask("GET /aborted", nil)},
	{"reply during upload", "one\ntwo\n", converse},
	{"events", "data: first", firstEvent},
	{"websocket", "goodbye", echoOnSocket},
}

func shortBody(r *http.Request) { r.Body, r.ContentLength = io.NopCloser(strings.NewReader("text")), 4 }

// ask returns a dialog of one request, with pairs of header names and values.
func ask(line string, prepare func(*http.Request), header ...string) dialog {
	return func(ctx context.Context, s *httptest.Server) (string, error) {
		var early string
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{Got1xxResponse: func(status int, h textproto.MIMEHeader) error {
			early += fmt.Sprintln(status, h.Get("Link"))
			return nil
		}})

		method, path, _ := strings.Cut(line, " ")
		r, _ := http.NewRequestWithContext(ctx, method, s.URL+path, nil)
		r.Host = "example.com"
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		if prepare != nil {
			prepare(r)
		}

		reply, err := s.Client().Transport.RoundTrip(r)
		if err != nil {
			return "", err
		}
		defer reply.Body.Close()

		body, err := io.ReadAll(reply.Body)
		reply.Header.Del("Date")
		reply.Header.Del("Client")
		return fmt.Sprintln(early, reply.Status, reply.Header, summarize(body), reply.Trailer, "complete", err == nil), nil
	}
}

func converse(ctx context.Context, s *httptest.Server) (string, error) {
	body, upload := io.Pipe()
	defer upload.Close()
	r, _ := http.NewRequestWithContext(ctx, "POST", s.URL+"/duplex", body)
	reply, err := s.Client().Do(r)
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()

	lines := bufio.NewReader(reply.Body)
	fmt.Fprintln(upload, "one")
	first, _ := lines.ReadString('\n')
	fmt.Fprintln(upload, "two")
	upload.Close()
	rest, err := io.ReadAll(lines)
	return first + string(rest), err
}

func firstEvent(ctx context.Context, s *httptest.Server) (string, error) {
	r, _ := http.NewRequestWithContext(ctx, "GET", s.URL+"/events", nil)
	reply, err := s.Client().Do(r)
	if err != nil {
		return "", err
	}
	defer reply.Body.Close()
	return bufio.NewReader(reply.Body).ReadString('\n')
}

func echoOnSocket(ctx context.Context, s *httptest.Server) (string, error) {
	options := &websocket.DialOptions{HTTPClient: s.Client(), Subprotocols: []string{"echo"}, HTTPHeader: http.Header{"Origin": {s.URL}}}
	conn, _, err := websocket.Dial(ctx, s.URL+"/socket", options)
	if err != nil {
		return "", err
	}
	defer conn.CloseNow()

	sent, _ := io.ReadAll(noise(300_000))
	conn.SetReadLimit(-1)
	conn.Write(ctx, websocket.MessageBinary, sent)
	_, got, err := conn.Read(ctx)
	_, _, end := conn.Read(ctx)
	return fmt.Sprintln(conn.Subprotocol(), bytes.Equal(got, sent), end), err
}

// outerMiddleware runs on the node that has the client.
func outerMiddleware(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Outer", "1")
		w.Header().Set("Client", r.RemoteAddr)
		if r.URL.Path == "/show/limited" {
			r.Body = http.MaxBytesReader(w, r.Body, 2)
		}
		next.ServeHTTP(w, r)
	}
}

type router interface {
	http.Handler
	Handle(string, http.Handler)
}

// TestForwardingIsTransparent compares the results without kith, on the leader, and on another node.
func TestForwardingIsTransparent(t *testing.T) {
	nodes := kithtest.Start(t, 2, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}).Nodes()
	var leading sync.WaitGroup
	t.Cleanup(leading.Wait)

	for _, kind := range []struct {
		name, all string
		create    func() router
	}{
		{"ServeMux", "/", func() router { return http.NewServeMux() }},
		{"chi", "/*", func() router { return chi.NewRouter().With(middleware.Recoverer, wrapWriter) }},
	} {
		inner := kind.create()
		for pattern, h := range plainHandlers {
			inner.Handle(pattern, h)
		}

		ways := []http.Handler{inner}
		for i, node := range nodes {
			front, outer := forward.Leader(node, node.Group(kind.name), forward.MaxWait(patience)), kind.create()
			outer.Handle(kind.all, front)
			if ways = append(ways, outer); i == 0 {
				leading.Go(func() {
					node.Group(kind.name).Lead(t.Context(), 1, func(ctx context.Context) error { return front.Serve(ctx, inner) })
				})
			}
		}

		t.Run(kind.name+"/HTTP1", func(t *testing.T) { compareWays(t, ways, false) })
		t.Run(kind.name+"/HTTP2", func(t *testing.T) { compareWays(t, ways, true) })
	}
}

// wrapWriter does what chi's logger does.
func wrapWriter(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(middleware.NewWrapResponseWriter(w, r.ProtoMajor), r)
	})
}

func compareWays(t *testing.T, ways []http.Handler, http2 bool) {
	bare := make(map[string]string)
	for i, way := range []string{"bare", "local", "forwarded"} {
		s := httptest.NewUnstartedServer(outerMiddleware(ways[i]))
		if s.EnableHTTP2 = http2; http2 {
			s.StartTLS()
		} else {
			s.Start()
		}
		defer s.Close()

		for _, e := range dialogs {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			got, err := e.do(ctx, s)
			if cancel(); i == 0 {
				bare[e.name] = got
			}
			if err != nil || got != bare[e.name] || !strings.Contains(got, e.want) {
				t.Errorf("%s, %s: error %v\n got: %s\nbare: %s\nwant: %s", e.name, way, err, got, bare[e.name], e.want)
			}
		}
	}
}
