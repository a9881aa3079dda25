package forward_test

import (
	"context"
	"io"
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

	ctx     context.Context
	wg      sync.WaitGroup
	network *memnet.Network // of HTTP, without faults
	client  *http.Client
}

func withSite(t *testing.T, shards bool, test func(*testing.T, *site)) {
	options := sim.Quietly()
	options.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true } // saves the handshakes

	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		ctx, cancel := context.WithCancel(t.Context())
		s := &site{Cluster: c, t: t, shards: shards, ctx: ctx, network: memnet.New(1)}
		defer s.network.Close()
		defer s.wg.Wait()
		defer cancel()

		browser := s.network.Host(netip.MustParseAddr("10.9.9.9"))
		dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return browser.Dial(ctx, addr) }
		s.client = &http.Client{Transport: &http.Transport{DialContext: dial}}
		defer s.client.CloseIdleConnections()
		test(t, s)
	})
}

func forBothDuties(t *testing.T, test func(*testing.T, *site)) {
	t.Run("leader", func(t *testing.T) { withSite(t, false, test) })
	t.Run("owner", func(t *testing.T) { withSite(t, true, test) })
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
		ln := sim.NoError(s.network.Host(s.Addr(name)).Listen(s.ctx, s.Addr(name).String()+":80"))
		server := &http.Server{Handler: s.front(s.Node(name))}
		if s.outer != nil {
			server.Handler = s.outer(server.Handler)
		}
		s.wg.Go(func() { server.Serve(ln) })
		context.AfterFunc(s.ctx, func() { server.Close() })
	}
}

// work makes a node compete for the duty. The first one gets it.
func (s *site) work(name string, fn func(context.Context) error) (stop func()) {
	node := s.Node(name)
	ctx, stop := context.WithCancel(s.ctx)
	s.wg.Go(func() {
		if s.shards {
			node.Shards("site", 1).Run(ctx, func(ctx context.Context, _ *shard.Shard) error { return fn(ctx) })
		} else if node.Group("site").Lead(ctx, 1, fn) == nil && ctx.Err() == nil {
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
	r := sim.NoError(http.NewRequestWithContext(ctx, "POST", "http://"+s.Addr(name).String()+path, strings.NewReader("body")))
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	return s.client.Do(r)
}

// expect checks that the status, outcome, body and error of a request contain the texts.
func (s *site) expect(name, path string, texts ...string) {
	s.t.Helper()
	got := describe(s.open(s.ctx, name, path))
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
