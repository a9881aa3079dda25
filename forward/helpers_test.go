package forward_test

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

func TestMain(m *testing.M) { leak.Main(m) }

// site is a service on three nodes in virtual time, with a leader or with one shard.
type site struct {
	*kithtest.Cluster
	t       *testing.T
	shards  bool
	options []forward.Option
	outer   func(http.Handler) http.Handler // middleware for listen; may be nil
	server  func(*http.Server)              // adjusts the servers of listen; may be nil

	log     *logText // warnings of all nodes
	ctx     context.Context
	wg      sync.WaitGroup
	network *memnet.Network // of HTTP, without faults
	browser *memnet.Host
	client  *http.Client
}

func withSite(t *testing.T, shards bool, test func(*testing.T, *site)) {
	withConfiguredSite(t, shards, func(*kith.Config) {}, test)
}

func withConfiguredSite(t *testing.T, shards bool, configure func(*kith.Config), test func(*testing.T, *site)) {
	options, log := sim.Quietly(), new(logText)
	options.Logger = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	options.Configure = func(_ string, cfg *kith.Config) {
		cfg.Key, cfg.Insecure = "", true // saves the handshakes
		configure(cfg)
	}

	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		s := &site{Cluster: c, t: t, shards: shards, log: log, ctx: ctx, network: memnet.New(1)}
		defer s.network.Close()
		defer s.wg.Wait()
		defer cancel()

		s.browser = s.network.Host(netip.MustParseAddr("10.9.9.9"))
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return s.browser.Dial(ctx, addr) }
		s.client = &http.Client{Transport: &http.Transport{DialContext: dial}}
		defer s.client.CloseIdleConnections()
		test(t, s)
	})
}

func forBothDuties(t *testing.T, test func(*testing.T, *site)) {
	t.Run("leader", func(t *testing.T) { withSite(t, false, test) })
	t.Run("owner", func(t *testing.T) { withSite(t, true, test) })
}

func forBothProtocols(t *testing.T, test func(*testing.T, *site)) {
	t.Run("HTTP1", func(t *testing.T) { withSite(t, false, test) })
	t.Run("HTTP2", func(t *testing.T) { withSite(t, false, func(t *testing.T, s *site) { s.useHTTP2(); test(t, s) }) })
}

func (s *site) front(node *kith.Node) *forward.Handler {
	if s.shards {
		return forward.Owner(node, node.Shards("site", 1), func(*http.Request) string { return "" }, s.options...)
	}
	return forward.Leader(node, node.Group("site"), s.options...)
}

// listen makes nodes take requests.
func (s *site) listen(names ...string) {
	for _, name := range names {
		s.listenWith(name, s.front(s.Node(name)))
	}
}

func (s *site) listenWith(name string, h http.Handler) {
	if s.outer != nil {
		h = s.outer(h)
	}
	server := &http.Server{Handler: h, Protocols: new(http.Protocols), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	if s.server != nil {
		s.server(server)
	}

	ln := sim.NoError(s.network.Host(s.Addr(name)).Listen(s.ctx, s.Addr(name).String()+":80"))
	s.wg.Go(func() { server.Serve(ln) })
	context.AfterFunc(s.ctx, func() { server.Close() })
}

// useHTTP2 must precede the first request.
func (s *site) useHTTP2() {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	s.client.Transport.(*http.Transport).Protocols = protocols
}

// ways are the nodes of serveAllWays.
var ways = []struct{ name, node string }{{"bare", "bravo"}, {"local", "alpha"}, {"forwarded", "charlie"}}

// serveAllWays serves h without kith, with the duty, and after a hop.
func (s *site) serveAllWays(h http.HandlerFunc) {
	s.listenWith("bravo", h)
	s.listen(entries...)
	s.serve("alpha", h)
}

// compare checks that try has the same result in all ways.
func (s *site) compare(want string, try func(node string) string) {
	s.t.Helper()
	for _, way := range ways {
		if got := try(way.node); got != want {
			s.t.Errorf("%s: got %q, want %q", way.name, got, want)
		}
	}
}

func (s *site) url(name, path string) string { return "http://" + s.Addr(name).String() + path }

// dial connects to a node's server, and sends text.
func (s *site) dial(name, text string) net.Conn {
	conn := sim.NoError(s.browser.Dial(s.ctx, s.Addr(name).String()+":80"))
	context.AfterFunc(s.ctx, func() { conn.Close() })
	io.WriteString(conn, text)
	return conn
}

// work makes a node compete for the duty. The first one gets it.
func (s *site) work(name string, fn func(context.Context) error) (stop func()) {
	node := s.Node(name)
	ctx, stop := context.WithCancel(s.ctx)
	s.wg.Go(func() {
		if s.shards {
			node.Shards("site", 1).Run(ctx, func(ctx context.Context, _ *shard.Shard) error { return fn(ctx) })
		} else if node.Group("site").Lead(ctx, 1, fn) == nil && ctx.Err() == nil && s.ctx.Err() == nil { // s.ctx ends first
			s.t.Error("Lead has returned as if its work were done")
		}
	})
	time.Sleep(2 * time.Second)
	return stop
}

func (s *site) serve(name string, h http.HandlerFunc) (stop func()) {
	front := s.front(s.Node(name))
	return s.work(name, func(ctx context.Context) error { return front.Serve(ctx, h) })
}

// open sends a POST with the body "body", and with pairs of header names and values.
func (s *site) open(ctx context.Context, name, path string, header ...string) (*http.Response, error) {
	r := sim.NoError(http.NewRequestWithContext(ctx, "POST", s.url(name, path), strings.NewReader("body")))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return s.client.Do(r)
}

// expect checks that the status, outcome, body and error of a request contain the texts.
func (s *site) expect(name, path string, texts ...string) {
	s.t.Helper()
	s.checkReply(name, path, describe(s.open(s.ctx, name, path)), texts)
}

// expectGet is expect for a GET.
func (s *site) expectGet(name, path string, texts ...string) {
	s.t.Helper()
	s.checkReply(name, path, describe(s.client.Get(s.url(name, path))), texts)
}

func (s *site) checkReply(name, path, got string, texts []string) {
	s.t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			s.t.Errorf("%s at %s: got %q, want %q", path, name, got, text)
		}
	}
}

func describe(reply *http.Response, err error) string {
	if err != nil {
		return "broken: " + err.Error()
	}
	defer reply.Body.Close()

	body, err := io.ReadAll(reply.Body)
	if err != nil {
		body = append(body, " broken"...)
	}
	return strings.TrimSpace(reply.Status[:4]+reply.Header.Get("Kith-Outcome")) + " " + string(body)
}

// echo replies with a name and the body.
func echo(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		io.WriteString(w, name+" "+string(body))
	}
}

func upgrade(w http.ResponseWriter, r *http.Request) net.Conn {
	io.Copy(io.Discard, r.Body)
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(err)
	}
	io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: test\r\n\r\n")
	return conn
}

func beginEvents(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.(http.Flusher).Flush()
}

// logText collects a log.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *logText) count(phrase string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), phrase)
}

// sealedWriter is the writer of a middleware that hides the connection.
type sealedWriter struct{ http.ResponseWriter }

func (w sealedWriter) Flush() { w.ResponseWriter.(http.Flusher).Flush() }

// oldWriter is the writer of a middleware that predates http.ResponseController.
type oldWriter struct {
	sealedWriter
	http.Hijacker
}

// recovering returns middleware that swallows all panics, and wraps the writer.
func recovering(wrap func(http.ResponseWriter) http.ResponseWriter) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w = wrap(w)
			defer func() {
				if recover() != nil {
					io.WriteString(w, " sorry")
				}
			}()
			next.ServeHTTP(w, r)
		})
	}
}
