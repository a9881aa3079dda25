package main

import (
	"bufio"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
)

// testKey is the key of all replicas.
var testKey = []byte(strings.Repeat("k", 32))

// serve starts two nodes, each with an HTTPS server, and returns the URLs of these.
func serve(t *testing.T, handler func(*kith.Node) (http.Handler, error)) (c *kithtest.Cluster, alpha, bravo string) {
	t.Helper()
	c = kithtest.Start(t, 2, kithtest.Options{})

	var urls []string
	for _, node := range c.Nodes() {
		h, err := handler(node)
		if err != nil {
			t.Fatal(err)
		}
		if err := node.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, other := range c.Nodes() {
			if err := node.Peer(other.Name()).Await(t.Context()); err != nil {
				t.Fatal(err)
			}
		}

		server := httptest.NewTLSServer(h)
		t.Cleanup(server.Close)
		urls, trusting = append(urls, server.URL), server.Client().Transport
	}
	return c, urls[0], urls[1]
}

// trusting accepts the certificate that all test servers have.
var trusting = http.DefaultTransport

// browser is a client with cookies, which count for all ports of a host.
type browser struct {
	t      *testing.T
	client *http.Client
	header http.Header
}

func newBrowser(t *testing.T) *browser {
	jar, _ := cookiejar.New(nil)
	return &browser{t, &http.Client{Jar: jar, Transport: trusting, Timeout: wait.Patience}, http.Header{}}
}

// open sends a GET, or a POST of a form, and checks the status.
func (b *browser) open(status int, method, target string, form url.Values) *http.Response {
	b.t.Helper()
	req, err := http.NewRequestWithContext(b.t.Context(), method, target, strings.NewReader(form.Encode()))
	if err != nil {
		b.t.Fatal(err)
	}
	req.Header = b.header.Clone()
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")

	reply, err := b.client.Do(req)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { reply.Body.Close() })
	if reply.StatusCode != status {
		b.t.Fatalf("%s %s: got %s, want %d", method, target, reply.Status, status)
	}
	return reply
}

func (b *browser) get(status int, target string) string {
	b.t.Helper()
	body, err := io.ReadAll(b.open(status, http.MethodGet, target, nil).Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.TrimSpace(string(body))
}

// post sends a form of names and values.
func (b *browser) post(status int, target string, fields ...string) *http.Response {
	b.t.Helper()
	form := url.Values{}
	for i := 0; i < len(fields); i += 2 {
		form.Set(fields[i], fields[i+1])
	}
	reply := b.open(status, http.MethodPost, target, form)
	io.Copy(io.Discard, reply.Body) // frees the connection
	return reply
}

// stream is an open stream of server-sent events.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
}

// listen opens a stream, which must begin with a reload.
func (b *browser) listen(target string) *stream {
	b.t.Helper()
	s := &stream{b.t, bufio.NewScanner(b.open(http.StatusOK, http.MethodGet, target, nil).Body)}
	s.want(reload)
	return s
}

// Results of [stream.next].
const (
	reload = "event: reload|data:"
	ended  = "the end"
)

// next returns the next event in one line, without comments.
func (s *stream) next() string {
	s.t.Helper()
	var event []string
	for s.lines.Scan() {
		if line := s.lines.Text(); line == "" && event != nil {
			return strings.Join(event, "|")
		} else if line != "" && line[0] != ':' {
			event = append(event, line)
		}
	}
	if err := s.lines.Err(); err != nil {
		s.t.Fatal(err)
	}
	return ended
}

func (s *stream) want(event string) {
	s.t.Helper()
	if got := s.next(); got != event {
		s.t.Fatalf("got %q, want %q", got, event)
	}
}
