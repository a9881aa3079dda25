package redis

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
)

// beGateway makes this program a gateway for the URL in the variable; see TestKilledGateways.
const beGateway = "KITH_TEST_GATEWAY"

func TestMain(m *testing.M) {
	if url := os.Getenv(beGateway); url != "" {
		runGateway(url)
	}
	SetClientLogger(nil)
	leak.Main(m)
}

// server is a real Redis server on a free port, which keeps its data when it restarts.
type server struct {
	*goredis.Client
	t       testing.TB
	port    int
	dir     string
	args    []string
	process *process.Process
}

// startRedis starts a server with more arguments.
func startRedis(t testing.TB, args ...string) *server {
	t.Helper()
	return startRedisAt(t, int(ports.Reserve(t)), 1, args...)
}

func startRedisAt(t testing.TB, port, database int, args ...string) *server {
	t.Helper()
	s := newServer(t, port, database)
	s.args = append([]string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", s.dir, "--save", "", "--appendonly", "yes"}, args...)
	s.start()
	t.Cleanup(s.stop)
	return s
}

// newServer returns a server that has no arguments yet.
func newServer(t testing.TB, port, database int) *server {
	t.Helper()
	need.Program(t, "redis-server", "redis-server")
	s := &server{t: t, port: port, dir: t.TempDir()}
	s.Client = goredis.NewClient(&goredis.Options{Addr: s.addr(), DB: database, Protocol: 2, PoolSize: 100, ReadTimeout: 3 * time.Minute})
	t.Cleanup(func() { s.Client.Close() })
	return s
}

func (s *server) addr() string { return "127.0.0.1:" + strconv.Itoa(s.port) }
func (s *server) url() string  { return "redis://" + s.addr() + "/1" }

func (s *server) start() {
	s.t.Helper()
	var err error // not process.Start: a restarted server must outlive the gateways of its test
	if s.process, err = process.Launch(exec.Command("redis-server", s.args...)); err != nil {
		s.t.Fatal(err)
	}
	wait.Until(s.t, "redis-server answers", func() bool { return s.Ping(context.Background()).Err() == nil })
}

func (s *server) stop() {
	_ = s.process.Signal(syscall.SIGTERM)
	s.process.AwaitExit(s.t)
}

// functions are the handlers of the test's node.
func handle(t testing.TB, node *kith.Node) {
	t.Helper()
	register := func(name string, fn func(ctx context.Context, args string) (string, error), opts ...transport.HandleOption) {
		h := func(ctx context.Context, r transport.Message) (transport.Message, error) {
			reply, err := fn(ctx, string(r.Body))
			return transport.Message{Body: []byte(reply)}, err
		}
		if err := node.Handle(name, h, opts...); err != nil {
			t.Fatal(err)
		}
	}
	register("echo", func(_ context.Context, args string) (string, error) { return args, nil })
	register("text", func(context.Context, string) (string, error) { return "hello <world>!", nil })
	register("fail", func(context.Context, string) (string, error) { return "", errors.New("bad arguments") })
	register("panic", func(context.Context, string) (string, error) { panic("on purpose") })
	register("hang", func(ctx context.Context, _ string) (string, error) { <-ctx.Done(); return "", ctx.Err() })
	var calls int
	register("count", func(context.Context, string) (string, error) { calls++; return fmt.Sprint(calls), nil },
		transport.CacheFor(time.Hour), transport.Concurrency(1))
}

// startNode returns a node with the handlers above.
func startNode(t testing.TB) *kith.Node {
	t.Helper()
	node := kithtest.Start(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}).Node("alpha")
	handle(t, node)
	return node
}

// logged collects messages of a logger.
type logged struct {
	mu    sync.Mutex
	lines []string
}

func (l *logged) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logged) all() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "")
}

func (l *logged) len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.lines)
}

// startGateway serves until stop is called, or the test ends.
func startGateway(t testing.TB, node Node, o Options) (g *Gateway, stop func()) {
	t.Helper()
	g, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- g.Serve(ctx, node) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return g, stop
}

// names are the keys that clients use.
type names struct{ counter, queue, request string }

var (
	clientNames = names{"CERBAS-COUNTER", "CERBAS-QUEUE", "CERBAS-REQUEST-%010d"}
	readmeNames = names{"CERBAS_COUNTER", "CERBAS_QUEUE", "CERBAS-REQ-%010d"}
)

// push sends a request and returns the channel of its reply.
func (s *server) push(n names, request string) string {
	s.t.Helper()
	ctx := context.Background()
	number := s.Incr(ctx, n.counter).Val()
	err := errors.Join(s.Set(ctx, fmt.Sprintf(n.request, number), request, 0).Err(), s.RPush(ctx, n.queue, number).Err())
	if err != nil {
		s.t.Fatal(err)
	}
	return fmt.Sprintf("CERBAS-RESPONSE-1-%010d", number)
}

// receive subscribes to a channel and returns what is published.
func (s *server) receive(channel string) string {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	sub := s.Subscribe(ctx, channel)
	defer sub.Close()
	m, err := sub.ReceiveMessage(ctx)
	if err != nil {
		s.t.Errorf("no reply on %s: %v", channel, err)
		return ""
	}
	return m.Payload
}

func (s *server) call(n names, request string) string {
	s.t.Helper()
	return s.receive(s.push(n, request))
}

// callList makes a request with a random number and returns the reply from its list.
func (s *server) callList(request string) string {
	s.t.Helper()
	number := rand.Int64N(1 << 62)
	var reply *goredis.StringSliceCmd
	_, err := s.Pipelined(context.Background(), func(p goredis.Pipeliner) error {
		p.Set(context.Background(), fmt.Sprintf("CERBAS-REQUEST-%010d", number), request, 0)
		p.RPush(context.Background(), queue, number)
		reply = p.BLPop(context.Background(), 2*time.Minute, fmt.Sprintf("CERBAS-RESPONSE-1-%010d", number))
		return nil
	})
	if err != nil {
		s.t.Errorf("no reply to %s: %v", request, err)
		return ""
	}
	return reply.Val()[1]
}

// onlyState reports whether only the counters, the leases, the gateway's last batch, and replies in lists remain.
func (s *server) onlyState() bool {
	for _, key := range s.Keys(context.Background(), "*").Val() {
		switch {
		case strings.HasPrefix(key, channelStart), key == gatewaysKey, key == "CERBAS-COUNTER", key == "CERBAS_COUNTER":
		case !strings.HasPrefix(key, callsStart) || s.HLen(context.Background(), key).Val() != 1:
			return false
		}
	}
	return true
}
