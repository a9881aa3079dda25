package redis

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

func TestRequests(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	startGateway(t, startNode(t), Options{URL: s.url(), Timeout: 300 * time.Millisecond})
	for _, tc := range []struct{ name, request, want string }{
		{"arguments", `{"func": "echo", "source": "web", "user": "tom", "args": {"a": 3, "b": [1.50, null]}}`, `{"status":"ok","data":{"a":3,"b":[1.50,null]}}`},
		{"no arguments", `{"func":"echo"}`, `{"status":"ok","data":{}}`},
		{"null arguments", `{"func":"echo","args":null}`, `{"status":"ok","data":{}}`},
		{"text", `{"func":"text"}`, `{"status":"ok","data":"hello <world>!"}`},
		{"delay", `{"func":"text","delay":50}`, `{"status":"ok","data":"hello <world>!"}`},
		{"argument called delay", `{"func":"echo","args":{"delay":100000}}`, `{"status":"ok","data":{"delay":100000}}`},
		{"error", `{"func":"fail"}`, `{"status":"error","data":"bad arguments"}`},
		{"panic", `{"func":"panic"}`, `{"status":"error","data":"error"}`},
		{"timeout", `{"func":"hang"}`, `{"status":"error","data":"timeout"}`},
		{"unknown", `{"func":"other"}`, `{"status":"error","data":"Undefined function"}`},
		{"internal", `{"func":"kith.info"}`, `{"status":"error","data":"Undefined function"}`},
		{"invalid name", `{"func":"a\nb"}`, `{"status":"error","data":"Undefined function"}`},
		{"no function", `{"func":"","args":{}}`, `{"status":"error","data":"bad call: the request names no func"}`},
		{"delay with a unit", `{"func":"echo","delay":"5s"}`, `{"status":"error","data":"bad call: delay must be a number of milliseconds"}`},
		{"null delay", `{"func":"echo","delay":null}`, `{"status":"ok","data":{}}`},
		{"unknown kind of reply", `{"func":"echo","reply":"queue"}`, `{"status":"error","data":"bad call: `},
		{"array", `[]`, `{"status":"error","data":"bad call: `},
		{"infinite delay", `{"func":"echo","delay":Infinity}`, `{"status":"error","data":"bad call: `},
		{"numbers for names", `{"func":"echo","user":42,"source":null}`, `{"status":"ok","data":{}}`},
		{"not JSON", `not json`, `{"status":"error","data":"bad call: `},
		{"truncated, with a delay", `{"func":"echo","delay":5`, `{"status":"error","data":"bad call: `},
		{"empty", ``, `{"status":"error","data":"bad call: `},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for _, n := range []names{clientNames, readmeNames} {
				if got := s.call(n, tc.request); got != tc.want && (!strings.HasPrefix(got, tc.want) || !strings.HasSuffix(tc.want, " ")) {
					t.Errorf("%s: got %s, want %s", n.queue, got, tc.want)
				}
			}
			inList := strings.Replace(tc.request, `{"func"`, `{"reply":"list","func"`, 1)
			if got := s.callList(inList); got != tc.want && (!strings.HasPrefix(got, tc.want) || !strings.HasSuffix(tc.want, " ")) {
				t.Errorf("list: got %s, want %s", got, tc.want)
			}
		})
	}
	t.Run("keys are removed", func(t *testing.T) {
		wait.Until(t, "the keys of requests are removed", s.onlyState)
	})
}

// TestClientBytes sends what the Python client of 2017 sends, with redis-py 4.3.
func TestClientBytes(t *testing.T) {
	s := startRedis(t)
	startGateway(t, startNode(t), Options{URL: s.url()})
	conn, err := net.Dial("tcp", s.addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(wait.Patience))
	in := bufio.NewReader(conn)
	exchange := func(want string, command ...string) {
		t.Helper()
		out := fmt.Sprintf("*%d\r\n", len(command))
		for _, arg := range command {
			out += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
		}
		if _, err := conn.Write([]byte(out)); err != nil {
			t.Fatal(err)
		}
		got := make([]byte, len(want))
		if _, err := io.ReadFull(in, got); err != nil || string(got) != want {
			t.Fatalf("%s: got %q, want %q; %v", command[0], got, want, err)
		}
	}
	const request, channel = `{"func": "echo", "source": "cerbastest", "user": "foo", "args": {"a": 3, "b": 4}}`, "CERBAS-RESPONSE-1-0000000001"
	exchange("+OK\r\n", "SELECT", "1")
	exchange(":1\r\n", "INCRBY", "CERBAS-COUNTER", "1")
	exchange("+OK\r\n", "SET", "CERBAS-REQUEST-0000000001", request)
	exchange(":1\r\n", "RPUSH", "CERBAS-QUEUE", "1")
	const reply = `{"status":"ok","data":{"a":3,"b":4}}`
	exchange("*3\r\n$9\r\nsubscribe\r\n$28\r\n"+channel+"\r\n:1\r\n"+
		"*3\r\n$7\r\nmessage\r\n$28\r\n"+channel+"\r\n$36\r\n"+reply+"\r\n", "SUBSCRIBE", channel)
	exchange("*3\r\n$11\r\nunsubscribe\r\n$28\r\n"+channel+"\r\n:0\r\n", "UNSUBSCRIBE", channel)
}

// TestPythonClients runs the client of the example, and with it what Cerbas's own test does.
func TestPythonClients(t *testing.T) {
	long.Test(t)
	python := ""
	for _, candidate := range []string{"python3", "/usr/bin/python3"} {
		if exec.Command(candidate, "-c", "import redis").Run() == nil {
			python = candidate
		}
	}
	if python == "" {
		need.Missing(t, "redis-py", "python3-redis")
	}
	s := startRedis(t)
	startGateway(t, startNode(t), Options{URL: s.url()})
	script, err := filepath.Abs("../../examples/redis-client/client.py")
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ function, args, want string }{
		{"echo", `{"a": 3}`, "{\"a\": 3}\n"},
		{"text", `{}`, "\"hello <world>!\"\n"},
		{"fail", `{}`, "bad arguments\n"},
	} {
		if out, _ := exec.CommandContext(t.Context(), python, script, s.url(), tc.function, tc.args).CombinedOutput(); string(out) != tc.want {
			t.Errorf("%s %s prints %q, want %q", tc.function, tc.args, out, tc.want)
		}
	}

	// redis-py 8 has a default for the socket timeout. No gateway serves the database 9.
	cmd := exec.CommandContext(t.Context(), python, "-B", "-c", `
import client, functools, redis, sys
redis.Redis.from_url = functools.partial(redis.Redis.from_url, socket_timeout=0.05)
client.Cluster(sys.argv[1] + "?db=9").call("echo", timeout=0.3)`, s.url())
	cmd.Dir = filepath.Dir(script)
	if out, _ := cmd.CombinedOutput(); !strings.Contains(string(out), "no reply after 0.3 s") {
		t.Errorf("a call that outlasts the socket timeout prints %s", out)
	}
}

func TestLateSubscriber(t *testing.T) {
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})
	// A client that listens to all replies gets them at once, and the others all the same.
	all := s.PSubscribe(t.Context(), "*")
	defer all.Close()
	if _, err := all.Receive(t.Context()); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the gateway keeps the two counters apart", func() bool { return g.Status().Problem == "" })
	first, second := s.push(clientNames, `{"func":"text"}`), s.push(readmeNames, `{"func":"text"}`)
	wait.Until(t, "both replies wait", func() bool { return g.Status().Waiting == 2 })
	if m, err := all.ReceiveMessage(t.Context()); err != nil || !strings.HasPrefix(m.Payload, `{"status":"ok"`) {
		t.Errorf("the subscriber to all channels got %v, %v", m, err)
	}
	if got := s.receive(first); got != `{"status":"ok","data":"hello <world>!"}` {
		t.Error(got)
	}
	if got := s.receive("MSGPACK:" + second); got != "\x82\xa6status\xa2ok\xa4data\xaehello <world>!" {
		t.Errorf("%q", got)
	}
	wait.Until(t, "no reply waits", func() bool { return g.Status().Waiting == 0 })
}

func TestAllowed(t *testing.T) {
	s := startRedis(t)
	startGateway(t, startNode(t), Options{URL: s.url(), Functions: []string{"echo"}, Users: []string{"tom"}, Sources: []string{"web"}})
	for request, want := range map[string]string{
		`{"func":"echo","user":"tom","source":"web"}`:  `{"status":"ok","data":{}}`,
		`{"func":"text","user":"tom","source":"web"}`:  `{"status":"error","data":"Undefined function"}`,
		`{"func":"echo","user":"eve","source":"web"}`:  `{"status":"error","data":"cerbas authorization - invalid user"}`,
		`{"func":"echo","user":42,"source":"web"}`:     `{"status":"error","data":"cerbas authorization - invalid user"}`,
		`{"func":"echo","user":"tom","source":"else"}`: `{"status":"error","data":"cerbas authorization - invalid source"}`,
		`[]`: `{"status":"error","data":"cerbas authorization - invalid source"}`,
	} {
		if got := s.call(clientNames, request); got != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

// TestCache: the handler's cache applies, also to requests with other white space.
func TestCache(t *testing.T) {
	s := startRedis(t)
	startGateway(t, startNode(t), Options{URL: s.url()})
	for _, request := range []string{`{"func":"count","args":{"a":1}}`, `{"func": "count", "args": {"a": 1}, "user": "tom"}`} {
		if got := s.call(clientNames, request); got != `{"status":"ok","data":1}` {
			t.Errorf("%s: %s", request, got)
		}
	}
}

// TestSeveralGateways: two nodes serve one queue, and the function runs on a third one.
func TestSeveralGateways(t *testing.T) {
	s := startRedis(t)
	patient := func(_ string, cfg *kith.Config) { // also while this machine is busy
		cfg.Timing = kith.Timing{ProbeInterval: 10 * time.Second}
		cfg.Messages.Engine = func(cfg zmtp.Config) transport.Engine { cfg.Heartbeat = 10 * time.Second; return zmtp.New(cfg) }
	}
	c := kithtest.Start(t, 3, kithtest.Options{Logger: slog.New(slog.DiscardHandler), Configure: patient})
	c.AwaitAlive()
	handle(t, c.Node("charlie"))
	var gateways []*Gateway
	for _, name := range []string{"alpha", "bravo"} {
		wait.Until(t, name+" can call the function", func() bool { _, err := c.Node(name).Call(t.Context(), "echo", nil); return err == nil })
		g, _ := startGateway(t, c.Node(name), Options{URL: s.url()})
		gateways = append(gateways, g)
		wait.Until(t, "the gateway is connected", func() bool { return g.Status().Problem == "" })
	}
	const requests = 400
	var clients sync.WaitGroup
	for i := range requests {
		clients.Go(func() {
			want := fmt.Sprintf(`{"status":"ok","data":{"i":%d}}`, i)
			names := []names{clientNames, readmeNames}[i%2]
			if got := s.call(names, fmt.Sprintf(`{"func":"echo","args":{"i":%d},"delay":%d}`, i, i%4)); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		})
	}
	clients.Wait()
	first, second := gateways[0].Status(), gateways[1].Status()
	if first.Calls == 0 || second.Calls == 0 || first.Calls+second.Calls != requests {
		t.Errorf("the gateways have served %+v and %+v", first, second)
	}
}

// TestDrain: when the gateway stops, running functions finish, and other requests stay in the queue.
func TestDrain(t *testing.T) {
	s := startRedis(t)
	node := startNode(t)
	begun, finish := make(chan struct{}), make(chan struct{})
	err := node.Handle("long", func(context.Context, transport.Message) (transport.Message, error) {
		close(begun)
		<-finish
		return transport.Message{}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	g, stop := startGateway(t, node, Options{URL: s.url()})
	channel := s.push(clientNames, `{"func":"long"}`)
	<-begun
	stopped := make(chan struct{})
	go func() { defer close(stopped); stop() }()
	wait.Until(t, "the gateway takes no more", func() bool { return g.blocking.Ping(t.Context()).Err() != nil })
	later := s.push(clientNames, `{"func":"text"}`)
	close(finish)
	if got := s.receive(channel); got != `{"status":"ok","data":""}` {
		t.Error(got)
	}
	<-stopped
	startGateway(t, node, Options{URL: s.url()})
	if got := s.receive(later); !strings.HasPrefix(got, `{"status":"ok"`) {
		t.Error(got)
	}
}

// TestTakeWithoutBlockingConnection: after an error of the connection that waits, the other client
// takes the request.
func TestTakeWithoutBlockingConnection(t *testing.T) {
	s := startRedis(t)
	s.push(clientNames, `{"func":"text"}`)
	g, err := New(Options{URL: s.url()})
	if err != nil {
		t.Fatal(err)
	}

	g.client = g.target.newClient(requestTimeout)
	defer g.client.Close()
	g.blocking = g.target.newClient(requestTimeout)
	g.blocking.Close()

	if entries, _, err := g.take(t.Context(), 1, 1, time.Second); err != nil || len(entries) != 1 {
		t.Errorf("got %q, %v; want the request", entries, err)
	}
}

// TestRestarts: gateways that stop and start fail no call.
func TestRestarts(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	node := startNode(t)
	var clients sync.WaitGroup
	var calls atomic.Int64
	ended := make(chan struct{})
	for range 4 {
		clients.Go(func() {
			for calls.Add(1) <= 4000 {
				if got := s.callList(`{"func":"echo","args":1,"reply":"list"}`); got != `{"status":"ok","data":1}` {
					t.Error(got)
				}
			}
		})
	}
	go func() { defer close(ended); clients.Wait() }()
	for restarts := 0; ; restarts++ {
		_, stop := startGateway(t, node, Options{URL: s.url()})
		select {
		case <-time.After(rand.N(100 * time.Millisecond)):
			stop()
		case <-ended:
			t.Log(restarts, "restarts")
			return
		}
	}
}

func TestNodeEnds(t *testing.T) {
	s := startRedis(t)
	node, err := kith.Start(t.Context(), kith.Config{Standalone: true, Name: "solo", PeersPath: ""})
	if err != nil {
		t.Skip("this machine has a peers file: ", err)
	}
	served := make(chan error, 1)
	go func() { served <- Serve(t.Context(), node, Options{URL: s.url()}) }()
	node.Close()
	if err := <-served; err == nil || !strings.Contains(err.Error(), "node has ended") {
		t.Error(err)
	}
}

// TestAccessLists: the users that docs/redis.md defines have sufficient rights.
func TestAccessLists(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	text, err := os.ReadFile("../../docs/redis.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^ACL SETUSER .*$`).FindAllString(string(text), -1)
	if len(commands) != 2 {
		t.Fatal("docs/redis.md has no access lists")
	}
	for _, command := range commands {
		var args []any
		for arg := range strings.FieldsSeq(command) {
			args = append(args, arg)
		}
		if err := s.Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	g, _ := startGateway(t, startNode(t), Options{URL: "redis://kith:SECRET1@" + s.addr()})
	client := &server{t: t, Client: goredis.NewClient(&goredis.Options{
		Addr: s.addr(), DB: 1, Protocol: 2, Username: "client", Password: "SECRET2",
	})}
	defer client.Close()
	first, second := client.push(clientNames, `{"func":"text"}`), client.push(clientNames, `{"func":"text","delay":10}`)
	for _, channel := range []string{first, "MSGPACK:" + second} {
		if got := client.receive(channel); !strings.Contains(got, "hello") {
			t.Errorf("%q", got)
		}
	}
	if got := client.callList(`{"func":"text","reply":"list"}`); got != helloReply {
		t.Error(got)
	}
	awaitProblem(t, g, "")

	s.do("CONFIG SET maxmemory-policy allkeys-lfu")
	s.do("CONFIG SET maxmemory 1gb")
	awaitProblem(t, g, "eviction policy")
}
