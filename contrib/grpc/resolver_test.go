package kithgrpc_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
	kithgrpc "github.com/kith-go/kith/contrib/grpc"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/service"
)

const roundRobin = `{"loadBalancingConfig": [{"round_robin": {}}]}`

// server is an instance of the service api. It counts its calls.
type server struct {
	grpc_health_v1.UnimplementedHealthServer

	grpc         *grpc.Server
	registration *service.Registration
	calls        atomic.Int64
}

func (s *server) Check(context.Context, *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	s.calls.Add(1)
	time.Sleep(10 * time.Millisecond) // so that calls are in progress when it stops
	return &grpc_health_v1.HealthCheckResponse{}, nil
}

// serve starts a server that ends with the test, and registers it.
func serve(t *testing.T, registry *service.Registry, ln net.Listener, cfg service.Config) *server {
	t.Helper()
	s := &server{grpc: grpc.NewServer()}
	grpc_health_v1.RegisterHealthServer(s.grpc, s)
	go s.grpc.Serve(ln)
	t.Cleanup(s.grpc.Stop)

	var err error
	if s.registration, err = registry.Register(t.Context(), "api", cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.registration.Close() })
	return s
}

// connect returns a function that makes one call, without retries or waiting for a server.
func connect(t *testing.T, registry *service.Registry, target string, options ...grpc.DialOption) (call func() error) {
	t.Helper()
	conn, err := grpc.NewClient(target, append(options,
		grpc.WithResolvers(kithgrpc.NewResolver(registry)),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithNoProxy(),
	)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })

	return func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
		return err
	}
}

// load repeats each call, with pauses, until stop is called. A failed call fails the test.
func load(t *testing.T, pause time.Duration, calls ...func() error) (stop func()) {
	var stopped atomic.Bool
	var callers sync.WaitGroup
	for i, call := range calls {
		callers.Go(func() {
			for ; !stopped.Load(); time.Sleep(pause) {
				if err := call(); err != nil {
					t.Errorf("caller %d: %v", i, err)
					return
				}
			}
		})
	}

	return func() {
		stopped.Store(true)
		callers.Wait()
	}
}

// agent serves the API of a node until the test ends, and returns the registry of a client.
func agent(t *testing.T, node *kith.Node) *service.Registry {
	api := httptest.NewServer(httpapi.New(node, httpapi.Options{Token: "secret"}))
	t.Cleanup(api.Close)

	c, err := client.New(api.URL, "secret")
	if err != nil {
		t.Fatal(err)
	}
	return c.Services()
}

// TestRollingUpdate replaces each server by one at another port, and restarts its node, while
// clients call over TCP.
func TestRollingUpdate(t *testing.T) {
	long.Test(t)
	c := kithtest.Start(t, 3, kithtest.Options{})
	start := func(node *kith.Node) *server {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return serve(t, node.Services(), ln, service.Config{Address: ln.Addr().String()})
	}

	servers := make(map[string]*server)
	for _, node := range c.Nodes() {
		servers[node.Name()] = start(node)
	}

	frontend := c.AddObserver("frontend")
	var calls []func() error
	for _, registry := range []*service.Registry{frontend.Services(), agent(t, frontend)} {
		calls = append(calls,
			connect(t, registry, "kith:///api", grpc.WithDefaultServiceConfig(roundRobin)),
			connect(t, registry, "kith:///api"), // pick_first
		)
	}
	defer load(t, 0, append(calls, calls...)...)()

	for _, name := range kithtest.Names(3) {
		old := servers[name]
		c.Await(name+" has calls", func() bool { return old.calls.Load() > 5 })
		if err := old.registration.Close(); err != nil {
			t.Fatal(err)
		}
		old.grpc.GracefulStop()
		c.Leave(name)

		updated := start(c.Restart(name))
		c.Await("the new "+name+" has calls", func() bool { return updated.calls.Load() > 20 })
	}
}

// network connects clients and servers in virtual time.
type network struct{ listeners sync.Map }

func (n *network) serve(t *testing.T, node *kith.Node, cfg service.Config) *server {
	ln := bufconn.Listen(1 << 16)
	n.listeners.Store(cfg.Address, ln)
	return serve(t, node.Services(), ln, cfg)
}

func (n *network) connect(t *testing.T, node *kith.Node, target, config string, options ...grpc.DialOption) (call func() error) {
	return connect(t, node.Services(), target, append(options, grpc.WithDefaultServiceConfig(config),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			ln, _ := n.listeners.Load(address)
			return ln.(*bufconn.Listener).DialContext(ctx)
		}))...)
}

// TestWithoutMajority: no call fails during an outage that ends all sessions, or after it.
func TestWithoutMajority(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{Seed: 1}, testWithoutMajority)
}

func testWithoutMajority(t *testing.T, c *kithtest.Cluster) {
	var n network
	s := n.serve(t, c.Node("alpha"), service.Config{Address: "a:1"})
	defer load(t, 100*time.Millisecond, n.connect(t, c.Node("bravo"), "kith:///api", roundRobin))()
	time.Sleep(time.Second)

	c.Partition([]string{"alpha"}, []string{"bravo"})
	time.Sleep(30 * time.Second)
	if err := s.registration.Err(); !errors.Is(err, service.ErrNotRegistered) || s.calls.Load() < 250 {
		t.Errorf("after %d calls, the registration reports %v", s.calls.Load(), err)
	}

	// The majority returns without the server's node, so its instance is missing for a while.
	c.Heal()
	c.Partition([]string{"alpha"})
	c.Await("the instance is missing", func() bool {
		view, err := c.Node("bravo").Services().Stale().Get(t.Context(), "api")
		return err == nil && len(view.Instances) == 0
	})
	time.Sleep(2 * time.Second)
	c.Heal()

	time.Sleep(15 * time.Second)
	added := n.serve(t, c.Node("charlie"), service.Config{Address: "c:1"})
	c.Await("a new instance has calls", func() bool { return added.calls.Load() > 0 })
}

func wantUnavailable(t *testing.T, err error, text string) {
	t.Helper()
	if status.Code(err) != codes.Unavailable || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestLabelsAndHealth(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var n network
		node := c.Node("alpha")

		// Only the default policy passes the resolver's error on.
		call, balanced := n.connect(t, node, "kith:///api?zone=a", "{}"), n.connect(t, node, "kith:///api?zone=a", roundRobin)
		settle := func(d time.Duration) error {
			time.Sleep(d + time.Millisecond) // not at the moment of a health check
			err := call()
			if other := balanced(); status.Code(other) != status.Code(err) {
				t.Errorf("got %v, and with round_robin %v", err, other)
			}
			return err
		}

		other := n.serve(t, node, service.Config{Address: "b:1", Labels: map[string]string{"zone": "b"}})
		wantUnavailable(t, settle(time.Second), "the service api has no instance with zone=a")

		var sick atomic.Bool
		s := n.serve(t, node, service.Config{Address: "a:1", Labels: map[string]string{"zone": "a"}, Health: func(context.Context) error {
			if sick.Load() {
				return service.ErrMaintenance
			}
			return nil
		}})
		if err := settle(time.Second); err != nil {
			t.Error(err)
		}

		sick.Store(true)
		wantUnavailable(t, settle(2*time.Second), "a:1 has withdrawn: maintenance")
		sick.Store(false)
		if err := settle(2 * time.Second); err != nil {
			t.Error(err)
		}

		s.registration.Close()
		wantUnavailable(t, settle(11*time.Second), "has no instance")
		if other.calls.Load() > 0 {
			t.Error("an instance with another label was called")
		}
	})
}

// TestNodeEnds: the connection keeps its addresses.
func TestNodeEnds(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var n network
		n.serve(t, c.Node("alpha"), service.Config{Address: "a:1"})
		defer load(t, time.Second, n.connect(t, c.Node("alpha"), "kith:///api", roundRobin))()

		time.Sleep(time.Second)
		c.Kill("alpha")
		time.Sleep(30 * time.Second)
	})
}

func TestErrors(t *testing.T) {
	node, err := kith.Start(t.Context(), kith.Config{Standalone: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()

	for target, want := range map[string]string{
		"kith://api":                "three slashes",
		"kith:///":                  "three slashes",
		"kith:///api:443":           "the name of a service",
		"kith:///api?a=1&a=2":       "given twice",
		"kith:///a?kith.fallback=x": "true or false",
		"kith:///api?a=%zz":         "malformed labels",
	} {
		wantUnavailable(t, connect(t, node.Services(), target)(), want)
	}
	wantUnavailable(t, connect(t, nil, "kith:///api")(), "the registry is nil")

	c, err := client.New("unix:"+t.TempDir()+"/absent", "")
	if err != nil {
		t.Fatal(err)
	}
	wantUnavailable(t, connect(t, c.Services(), "kith:///api")(), "no agent answers")
}

// TestFirstCallHasTheReason: the first call waits for the resolver, and so is the most likely to see
// an error of gRPC's own.
func TestFirstCallHasTheReason(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var n network
		for range 300 {
			wantUnavailable(t, n.connect(t, c.Node("alpha"), "kith:///api", "{}")(), "the service api has no instance")
		}
	})
}

// TestIdleConnection: gRPC closes the resolver of an idle connection, and builds another one.
func TestIdleConnection(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var n network
		n.serve(t, c.Node("alpha"), service.Config{Address: "a:1"})
		call := n.connect(t, c.Node("bravo"), "kith:///api", roundRobin, grpc.WithIdleTimeout(time.Second))
		check := func(when string) {
			time.Sleep(5 * time.Second)
			if err := call(); err != nil {
				t.Errorf("%s: %v", when, err)
			}
		}

		check("at first")
		c.Partition([]string{"bravo"})
		check("without a majority")
		c.Kill("bravo")
		check("without a node")
	})
}

func TestFallback(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var n network
		var next error
		node := c.Node("alpha")
		n.serve(t, node, service.Config{Address: "b:1"})
		s := n.serve(t, node, service.Config{Address: "a:1", Labels: map[string]string{"zone": "a"}, Health: func(context.Context) (err error) {
			err, next = next, errors.New("no database")
			return err
		}})
		time.Sleep(5 * time.Second)

		if err := n.connect(t, node, "kith:///api", "{}")(); err != nil || s.calls.Load() != 0 {
			t.Errorf("while another instance serves: %v, and %d calls", err, s.calls.Load())
		}
		if err := n.connect(t, node, "kith:///api?zone=a", "{}")(); err != nil || s.calls.Load() != 1 {
			t.Errorf("while none serves: %v, and %d calls", err, s.calls.Load())
		}
		wantUnavailable(t, n.connect(t, node, "kith:///api?zone=a&kith.fallback=false", "{}")(), "a:1 has withdrawn: no database")
	})
}
