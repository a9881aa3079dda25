package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/api/httpwire"
	"github.com/kith-go/kith/kithtype"
)

// testAgent acknowledges every write, until it is replaced by the proxy of a dead agent.
type testAgent struct {
	*httptest.Server
	requests, writes atomic.Int32
	proxy            atomic.Pointer[http.HandlerFunc]
}

func newTestAgent(t *testing.T) *testAgent {
	a := new(testAgent)
	a.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if a.requests.Add(1); r.Method != http.MethodGet {
			a.writes.Add(1)
		}
		if proxy := a.proxy.Load(); proxy != nil {
			(*proxy)(w, r)
			return
		}
		w.Header().Set(httpwire.RevisionHeader, "1")
	}))
	t.Cleanup(a.Close)
	return a
}

// deadProxies are the ways in which a proxy treats requests for a dead agent.
func deadProxies() map[string]http.HandlerFunc {
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>no backend", code) }
	}
	hangUp := func(linger int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			conn, _, _ := http.NewResponseController(w).Hijack()
			conn.(*net.TCPConn).SetLinger(linger)
			conn.Close()
		}
	}

	return map[string]http.HandlerFunc{
		"closes": hangUp(-1),
		"resets": hangUp(0),
		"silent": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"502":    status(http.StatusBadGateway),
		"503":    status(http.StatusServiceUnavailable),
		"504":    status(http.StatusGatewayTimeout),
	}
}

// TestWriteAvoidsDeadProxy: a change goes to the next agent, and only there.
func TestWriteAvoidsDeadProxy(t *testing.T) {
	write := func(c *Client) error {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := c.Delete(ctx, "k", WriteOptions{})
		return err
	}

	var cases sync.WaitGroup
	defer cases.Wait()
	for name, proxy := range deadProxies() {
		for history, prepare := range map[string]func(*Client){
			"a new client":         nil,
			"a new connection":     (*Client).Close,
			"an unused connection": func(c *Client) { c.agents[0].created = c.agents[0].created.Add(-recentReply) },
		} {
			first, second := newTestAgent(t), newTestAgent(t)
			c := newTestClient(t, first.URL, second.URL)
			if prepare != nil {
				if err := write(c); err != nil {
					t.Fatal(err)
				}
				prepare(c)
			}

			first.writes.Store(0)
			first.proxy.Store(&proxy)
			cases.Go(func() {
				if err := write(c); err != nil || first.writes.Load() != 0 || second.writes.Load() != 1 {
					t.Errorf("%s, %s: %v; the agents got %d and %d writes",
						name, history, err, first.writes.Load(), second.writes.Load())
				}
			})
		}
	}
}

// TestWriteIsNotRepeated: an agent that dies while it is in use may have made the change.
func TestWriteIsNotRepeated(t *testing.T) {
	first, second := newTestAgent(t), newTestAgent(t)
	c := newTestClient(t, first.URL, second.URL)
	if _, err := c.Get(t.Context(), "k"); err != nil {
		t.Fatal(err)
	}
	c.agents[0].replied.Store(int64(time.Hour)) // recent for the whole test

	first.proxy.Store(new(deadProxies()["502"]))
	if _, err := c.Set(t.Context(), "k", nil, WriteOptions{}); OutcomeOf(err) != kithtype.Unknown || second.writes.Load() != 0 {
		t.Errorf("the first write: %v; the next agent got %d", err, second.writes.Load())
	}
	if _, err := c.Set(t.Context(), "k", nil, WriteOptions{}); err != nil || first.writes.Load() != 1 {
		t.Errorf("the second write: %v; the dead agent got %d", err, first.writes.Load())
	}
}

// TestWritesNeedOneRequest: only the first write of a client with several addresses has a check.
func TestWritesNeedOneRequest(t *testing.T) {
	for addresses, want := range map[int]int32{1: 20, 2: 21} {
		a := newTestAgent(t)
		c := newTestClient(t, []string{a.URL, "unix:unused"}[:addresses]...)
		for range 20 {
			if _, err := c.Set(t.Context(), "k", []byte("v"), WriteOptions{}); err != nil {
				t.Fatal(err)
			}
			c.agents[0].replied.Store(int64(time.Hour)) // even if the machine pauses this test
		}
		if got := a.requests.Load(); got != want {
			t.Errorf("%d addresses: %d requests, want %d", addresses, got, want)
		}
	}
}

// TestErrorNamesTheCause: a request that ends with its lock or session does not blame the agent.
func TestErrorNamesTheCause(t *testing.T) {
	c := newTestClient(t, newTestAgent(t).URL)
	for cause, want := range map[error]string{ErrLost: ErrLost.Error(), sessionClosed{}: "kith: session closed"} {
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(cause)
		_, err := c.Set(ctx, "k", nil, WriteOptions{})
		if !errors.Is(err, cause) || !strings.HasPrefix(err.Error(), `set "k": `+want) {
			t.Errorf("the error is %v, want %s", err, want)
		}
	}
	if !errors.Is(sessionClosed{}, ErrClosed) {
		t.Error("a closed session does not match ErrClosed")
	}
}
