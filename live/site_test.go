package live_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/live"
)

const (
	hubName = "shop"
	hubKey  = "live/shop"

	// serverTimeout is the ReadTimeout and WriteTimeout of all servers, which streams must outlast.
	serverTimeout = 3 * time.Second
)

// home is the address of all browsers.
var home = netip.MustParseAddr("10.1.0.1")

// siteOptions configure a site. The zero value gives three replicas that serve the topics in the query.
type siteOptions struct {
	cluster kithtest.Options
	hub     func(replica string) []live.Option
	handler func(s *site, node *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request)
}

// site is a cluster in virtual time, with a hub and an HTTP server on each replica.
type site struct {
	*kithtest.Cluster
	t    *testing.T
	opts siteOptions
	ctx  context.Context // ends with the test
	web  *memnet.Network // between browsers and servers; the cluster's faults do not affect it
	log  *logBuffer

	client     *http.Client
	goroutines sync.WaitGroup
	requests   atomic.Int64 // that have begun
	handlers   atomic.Int64 // that are running

	mu      sync.Mutex
	hubs    map[string]*live.Hub
	servers map[string]*http.Server
}

// runSite calls test with a site whose replicas alpha, bravo and charlie are ready.
func runSite(t *testing.T, opts siteOptions, test func(s *site)) {
	log := new(logBuffer)
	opts.cluster.Logger = slog.New(slog.NewTextHandler(log, nil))

	kithtest.Virtual(t, 3, opts.cluster, func(t *testing.T, c *kithtest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		s := &site{
			Cluster: c,
			t:       t,
			opts:    opts,
			ctx:     ctx,
			web:     memnet.New(opts.cluster.Seed),
			log:     log,
			hubs:    make(map[string]*live.Hub),
			servers: make(map[string]*http.Server),
		}
		browsers := s.web.Host(home)
		s.client = &http.Client{Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext:       func(ctx context.Context, _, addr string) (net.Conn, error) { return browsers.Dial(ctx, addr) },
		}}
		defer s.close()
		defer cancel()

		for _, name := range kithtest.Names(3) {
			s.serve(name)
		}
		for _, node := range c.Nodes() {
			s.must(node.Ready(ctx))
		}
		time.Sleep(time.Second) // the hubs create their key
		test(s)
	})
}

func (s *site) close() {
	for _, server := range s.servers {
		server.Close()
	}
	s.goroutines.Wait()
	s.web.Close()
	s.Await("the end of all handlers", func() bool { return s.handlers.Load() == 0 })
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// serve creates the hub and the server of a running node.
func (s *site) serve(name string) {
	var opts []live.Option
	if s.opts.hub != nil {
		opts = s.opts.hub(name)
	}
	node := s.Node(name)
	hub, err := live.New(node, hubName, opts...)
	s.must(err)

	listener, err := s.web.Host(s.Addr(name)).Listen(s.ctx, ":80")
	s.must(err)
	s.web.AddName(name, s.Addr(name))
	server := &http.Server{
		ReadTimeout:  serverTimeout,
		WriteTimeout: serverTimeout,
		Handler:      http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.handle(node, hub, w, r) }),
	}
	s.goroutines.Go(func() { server.Serve(listener) })

	s.mu.Lock()
	defer s.mu.Unlock()
	s.hubs[name], s.servers[name] = hub, server
}

func (s *site) handle(node *kith.Node, hub *live.Hub, w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	s.handlers.Add(1)
	defer s.handlers.Add(-1)

	if s.opts.handler != nil {
		s.opts.handler(s, node, hub, w, r)
		return
	}
	hub.Serve(w, r, live.Stream{Topics: topicsOf(r)})
}

func topicsOf(r *http.Request) []string { return r.URL.Query()["topic"] }

func (s *site) hub(name string) *live.Hub {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.hubs[name]
}

func (s *site) server(name string) *http.Server {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.servers[name]
}

func (s *site) kill(name string) {
	s.server(name).Close()
	s.Kill(name)
}

// stop stops a replica as a deploy does. Streams must not hold it up.
func (s *site) stop(name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, 8*time.Second)
	defer cancel()

	s.must(s.server(name).Shutdown(ctx))
	s.Leave(name)
}

func (s *site) restart(name string) {
	s.Restart(name)
	s.serve(name)
}

// publish publishes unnamed events in one call.
func (s *site) publish(replica, topic string, data ...string) {
	s.t.Helper()
	events := make([]live.Event, len(data))
	for i := range data {
		events[i] = live.Event{Topics: []string{topic}, Data: data[i]}
	}
	s.must(s.hub(replica).Publish(s.ctx, events...))
}

// warnings returns what `kith doctor` would warn of on a replica.
func (s *site) warnings(replica string) string {
	return strings.Join(s.Node(replica).Checkup(s.ctx).Warnings, "\n")
}

// logBuffer has the log of all nodes.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}
