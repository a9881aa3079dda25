package httpapi_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kv"
)

const manyWatches = 120 // more than fit on one shared connection

// watchMany lets many watches of one client see a change. It returns how many connections they use.
func watchMany(t *testing.T, p *program, address string, options ...client.Option) int {
	t.Helper()
	c, err := client.New(address, "", options...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), wait.Patience)
	defer cancel()

	conns := make(map[net.Conn]bool)
	for range manyWatches {
		var conn net.Conn
		traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { conn = info.Conn }})
		synced, endWait := context.WithCancel(ctx)
		running.Go(func() {
			defer endWait()
			for change, err := range c.WatchKey(traced, "k", 0) {
				switch {
				case err != nil:
					t.Error(err)
				case change.Kind == kv.Synced:
					endWait()
				case !change.Existing:
					return
				}
			}
			t.Error("a watch has ended without the change")
		})
		<-synced.Done()
		conns[conn] = true
	}

	if _, err := p.KV().Set(ctx, "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	running.Wait()
	return len(conns)
}

func TestWatchesShareConnection(t *testing.T) {
	p, cfg := newProgram(t, kith.Config{}), withCertificate(t, nextMonth())
	secure, plain := p.start(t, cfg), p.start(t, httpapi.Config{Open: true})
	former := httptest.NewServer(httpapi.New(p.Node, httpapi.Options{})) // without HTTP/2
	defer former.Close()

	for name, test := range map[string]struct{ got, want int }{
		"TCP":         {watchMany(t, p, plain.URL()), 10},
		"a socket":    {watchMany(t, p, "unix:"+plain.Socket()), 10},
		"TLS":         {watchMany(t, p, secure.URL(), client.WithCAFile(cfg.CertFile)), 10},
		"HTTP/1 only": {watchMany(t, p, former.URL), manyWatches},
	} {
		if test.got != test.want {
			t.Errorf("%s: %d connections, want %d", name, test.got, test.want)
		}
	}
}

// Sessions belong to connections, so HTTP/2 must not get any.
func TestHTTP2ServesOnlyWatches(t *testing.T) {
	api := newProgram(t, kith.Config{}).start(t, httpapi.Config{Open: true})
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()

	for _, test := range []struct {
		method, path, id string
		want             int
	}{
		{http.MethodGet, "/livez", "", http.StatusOK},
		{http.MethodPost, "/locks/a", "", http.StatusHTTPVersionNotSupported},
		{http.MethodPost, "/locks/a?token=1", "", http.StatusHTTPVersionNotSupported},
		{http.MethodGet, "/locks/a?token=1", "me", http.StatusHTTPVersionNotSupported},
		{http.MethodGet, "/locks/a?token=0", "", http.StatusHTTPVersionNotSupported},
		{http.MethodGet, "/watches/a", "me", http.StatusHTTPVersionNotSupported},
	} {
		req, _ := http.NewRequestWithContext(t.Context(), test.method, api.URL()+test.path, nil)
		req.Header.Set("X-Client-Id", test.id)
		req.Header.Set("Accept", "text/event-stream")
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != test.want {
			t.Errorf("%+v: got %s", test, resp.Status)
		}
	}
}

// A client without a token cannot pile up requests on one connection.
func TestHTTP2WithoutTokenEndsConnection(t *testing.T) {
	api := newProgram(t, kith.Config{}).start(t, httpapi.Config{})
	transport := &http.Transport{Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)

	for path, want := range map[string]int{"/watches": 401, "/livez": 200, "/status": 505} {
		conn, err := transport.NewClientConn(t.Context(), "http", strings.TrimPrefix(api.URL(), "http://"))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, api.URL()+path, nil)
		resp, err := conn.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%s: %s", path, resp.Status)
		}
		wait.Until(t, "the connection takes no requests", func() bool { return conn.Available() == 0 })
	}
}
