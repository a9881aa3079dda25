package live_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/live"
	"github.com/kith-go/kith/replica"
)

// http2Site is a replica with one stream, which a browser has opened with HTTP/2.
type http2Site struct {
	t       *testing.T
	hub     *live.Hub
	stop    func() // ends the replica, and waits for that
	serving atomic.Bool

	frozen atomic.Bool // the browser does not read its socket
	closed atomic.Bool // the browser has noticed the end of its connection
}

// browserConn is the socket of an http2Site's browser.
type browserConn struct {
	net.Conn
	site *http2Site
}

func (c browserConn) Read(p []byte) (int, error) {
	for c.site.frozen.Load() {
		time.Sleep(time.Second)
	}
	n, err := c.Conn.Read(p)
	c.site.closed.Store(err != nil)
	return n, err
}

func runHTTP2Site(t *testing.T, test func(s *http2Site)) {
	kithtest.Virtual(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, c *kithtest.Cluster) {
		node, host := c.Node("alpha"), c.Network().Host(c.Addr("alpha"))
		hub, err := live.New(node, hubName)
		if err != nil {
			t.Fatal(err)
		}
		s := &http2Site{t: t, hub: hub}

		protocols := new(http.Protocols)
		protocols.SetUnencryptedHTTP2(true)
		program := func(_ context.Context, r *replica.Replica) error {
			r.Serve(&http.Server{Addr: ":80", Protocols: protocols, Handler: s})
			return r.Wait()
		}
		cfg := replica.Config{
			StopTimeout: time.Hour,
			Listen:      func(_, address string) (net.Listener, error) { return host.Listen(t.Context(), address) },
		}

		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			if err := replica.RunOn(ctx, node, cfg, program); err != nil {
				t.Error(err)
			}
		})
		s.stop = func() {
			cancel()
			running.Wait()
		}
		defer s.stop()
		time.Sleep(5 * time.Second)

		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := host.Dial(ctx, address)
			return browserConn{conn, s}, err
		}
		browser := http.Client{Transport: &http.Transport{Protocols: protocols, DialContext: dial}}
		defer browser.CloseIdleConnections()
		reply, err := browser.Get("http://" + c.Addr("alpha").String())
		if err != nil {
			t.Fatal(err)
		}
		defer reply.Body.Close()

		test(s)
		s.frozen.Store(false)
		time.Sleep(2 * time.Second)
	})
}

func (s *http2Site) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.serving.Store(true)
	defer s.serving.Store(false)
	s.hub.Serve(w, r, live.Stream{Topics: []string{"t"}})
}

// send publishes events of 15 kB. 200 fill the socket's buffers, and 400 the window of HTTP/2.
func (s *http2Site) send(events int) {
	for range events {
		if err := s.hub.Publish(s.t.Context(), live.Event{Topics: []string{"t"}, Data: strings.Repeat("x", 15000)}); err != nil {
			s.t.Fatal(err)
		}
	}
}

func TestFrozenBrowserIsDroppedWithHTTP2(t *testing.T) {
	runHTTP2Site(t, func(s *http2Site) {
		s.frozen.Store(true)
		s.send(200)

		if time.Sleep(20 * time.Second); !s.serving.Load() {
			s.t.Error("the stream has ended too soon")
		}
		if time.Sleep(20 * time.Second); s.serving.Load() {
			s.t.Error("the stream goes on")
		}
	})
}

func TestFrozenBrowserDoesNotHoldUpTheStop(t *testing.T) {
	runHTTP2Site(t, func(s *http2Site) {
		s.frozen.Store(true)
		s.send(200)

		began := time.Now()
		if s.stop(); time.Since(began) > 10*time.Second {
			s.t.Errorf("the stop has taken %v", time.Since(began))
		}
	})
}

// A balancer's connection has the requests of many browsers, and one of them reads nothing.
func TestStalledStreamLeavesItsConnectionAlone(t *testing.T) {
	runHTTP2Site(t, func(s *http2Site) {
		s.send(400)

		if time.Sleep(time.Minute); s.serving.Load() || s.closed.Load() {
			s.t.Errorf("the stream goes on: %t; the connection is closed: %t", s.serving.Load(), s.closed.Load())
		}
	})
}
