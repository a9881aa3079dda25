package httpstack

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/forward"
	"github.com/kith-go/kith/kithtest"
)

type (
	protocol string
	place    string // of the middleware, relative to the forward.Handler
	route    string
)

const (
	http1, http2           protocol = "HTTP1", "HTTP2"
	inside, outside        place    = "inside", "outside"
	bare, local, forwarded route    = "bare", "local", "forwarded"
)

// setup is a way to serve a row.
type setup struct {
	row      row
	stack    stack
	protocol protocol
	place    place
	route    route
}

// clusters have two nodes each. Each exchange has a group of its own in one of them.
type clusters struct{ longDrain, shortDrain []*kith.Node }

func startClusters(t *testing.T) clusters {
	start := func(drain time.Duration) []*kith.Node {
		return kithtest.Start(t, 2, kithtest.Options{
			Logger: slog.New(slog.DiscardHandler),
			Configure: func(_ string, cfg *kith.Config) {
				cfg.DrainTimeout, cfg.SessionTTL = drain, patience
			},
		}).Nodes()
	}
	return clusters{longDrain: start(2 * patience), shortDrain: start(50 * time.Millisecond)}
}

// run sends the row's request to a new server, and then another request with the same client.
func (s setup) run(t *testing.T, c clusters, e ending) observations {
	x := &exchange{ending: e, endless: s.row.endless, resumed: make(chan struct{}), seen: make(observations)}
	nodes := c.longDrain
	if e == drainEnds {
		nodes = c.shortDrain
	}

	h := observeContext(x, s.row.serve(x))
	if s.place == inside {
		h = s.stack.around(x, h)
	}
	h = withNext(h, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }))
	if s.route != bare {
		h, x.move = s.lead(t, nodes, h)
	}
	if s.place == outside {
		h = withNext(s.stack.around(x, h), h)
	}
	x.server = s.startServer(t, h)

	x.ctx, x.leave = context.WithCancel(t.Context())
	defer x.leave()
	timeout := time.AfterFunc(patience, x.leave)
	result := s.row.call(x)
	if !timeout.Stop() {
		t.Error("the request hangs")
	}
	if e == clientLeaves {
		result = "has left"
	}
	x.report(client, result)

	next := must(http.NewRequestWithContext(t.Context(), "GET", x.server.URL+"/next", nil))
	x.report(nextRequest, describe(x.server.Client().Do(next)))
	return x.collect(t)
}

// lead serves h on the first node, until move hands over to the second one. It returns the handler of
// the node that takes the requests.
func (s setup) lead(t *testing.T, nodes []*kith.Node, h http.Handler) (entry http.Handler, move func()) {
	options := []forward.Option{forward.MaxWait(patience)}
	if s.row.declared {
		options = append(options, forward.Endless(func(r *http.Request) bool { return s.row.endless && r.URL.Path != "/next" }))
	}
	name := rand.Text()
	first := forward.Leader(nodes[0], nodes[0].Group(name), options...)
	second := forward.Leader(nodes[1], nodes[1].Group(name), options...)

	var leading sync.WaitGroup
	t.Cleanup(leading.Wait)
	ctx, move := context.WithCancel(t.Context())
	leading.Go(func() {
		nodes[0].Group(name).Lead(ctx, 1, func(ctx context.Context) error { return first.Serve(ctx, h) })
		nodes[1].Group(name).Lead(t.Context(), 1, func(ctx context.Context) error { return second.Serve(ctx, h) })
	})

	if s.route == local {
		return first, move
	}
	return second, move
}

func (s setup) startServer(t *testing.T, h http.Handler) *httptest.Server {
	server := httptest.NewUnstartedServer(h)
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.Config.ReadTimeout = s.row.readTimeout
	if server.EnableHTTP2 = s.protocol == http2; server.EnableHTTP2 {
		server.StartTLS()
	} else {
		server.Start()
	}

	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}

// withNext routes the client's second request past the observers in h.
func withNext(h, next http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("/", h)
	mux.Handle("/next", next)
	return mux
}

func observeContext(x *exchange, h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { x.report(moved, errors.Is(context.Cause(r.Context()), forward.ErrMoved)) }()
		h.ServeHTTP(w, r)
	})
}
