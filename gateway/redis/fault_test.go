package redis

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

func TestRedisFaults(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	var log logged
	g, _ := startGateway(t, startNode(t), Options{URL: s.url(), Logger: slog.New(slog.NewTextHandler(&log, nil))})
	wait.Until(t, "the gateway is connected", func() bool { return g.Status().Problem == "" && log.len() == 1 })
	admin := s.Conn()
	defer admin.Close()
	do := func(args ...any) func() {
		return func() {
			t.Helper()
			if err := admin.Do(context.Background(), args...).Err(); err != nil {
				t.Fatal(args, err)
			}
		}
	}
	for _, tc := range []struct {
		name, problem string
		fail, heal    func()
	}{
		{"read-only", "READONLY", do("REPLICAOF", "127.0.0.1", "1"), do("REPLICAOF", "NO", "ONE")},
		{"out of memory", "OOM", do("CONFIG", "SET", "maxmemory", "1"), do("CONFIG", "SET", "maxmemory", "0")},
		{"wrong type", "WRONGTYPE", do("SET", queue, "text"), do("DEL", queue)},
		{"wrong type of the other queue", "WRONGTYPE", do("SET", readmeQueue, "text"), do("DEL", readmeQueue)},
		{"password", "NOAUTH", func() {
			do("CONFIG", "SET", "requirepass", "secret")()
			do("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")()
		}, do("CONFIG", "SET", "requirepass", "")},
		{"stopped", "connect", s.stop, s.start},
	} {
		t.Run(tc.name, func(t *testing.T) {
			// A Redis that starts may answer LOADING, which is another cause and has its own line.
			lines := func() int { return log.len() - strings.Count(log.all(), "LOADING") }
			before := lines()
			tc.fail()
			wait.Until(t, "the status shows the problem", func() bool { return strings.Contains(g.Status().Problem, tc.problem) })
			time.Sleep(300 * time.Millisecond) // several attempts, which must not add lines to the log
			tc.heal()
			if got := s.call(clientNames, `{"func":"text"}`); got != `{"status":"ok","data":"hello <world>!"}` {
				t.Error(got)
			}
			wait.Until(t, "the status shows no problem", func() bool { return g.Status().Problem == "" })
			wait.Until(t, "two lines are logged", func() bool { return lines() >= before+2 })
			if n := lines() - before; n != 2 {
				t.Errorf("%d lines:\n%s", n, log.all())
			}
		})
	}
}

// TestWrongPassword: the status names the problem, and requests are served as soon as Redis accepts the password.
func TestWrongPassword(t *testing.T) {
	s := startRedis(t)
	allow := func(password string) {
		t.Helper()
		if err := s.Do(t.Context(), "ACL", "SETUSER", "kith", "on", ">"+password, "~*", "&*", "+@all").Err(); err != nil {
			t.Fatal(err)
		}
	}
	allow("right")
	g, _ := startGateway(t, startNode(t), Options{URL: "redis://kith:wrong@" + s.addr()})
	wait.Until(t, "the status shows the problem", func() bool { return strings.Contains(g.Status().Problem, "WRONGPASS") })
	channel := s.push(clientNames, `{"func":"text"}`)
	allow("wrong")
	if got := s.receive(channel); got != `{"status":"ok","data":"hello <world>!"}` {
		t.Error(got)
	}
}

// TestOutOfMemory: requests that are in the queue are served while Redis accepts no new ones.
func TestOutOfMemory(t *testing.T) {
	s := startRedis(t)
	channel := s.push(clientNames, `{"func":"echo","args":{"a":1}}`)
	list := s.push(clientNames, `{"func":"text","reply":"list"}`)
	sub := s.Subscribe(t.Context(), channel) // Redis 8 refuses that when it is full
	defer sub.Close()
	if _, err := sub.Receive(t.Context()); err != nil {
		t.Fatal(err)
	}

	s.do("CONFIG SET maxmemory 1")
	startGateway(t, startNode(t), Options{URL: s.url()})

	if got := s.BLPop(t.Context(), 2*time.Minute, list).Val(); len(got) != 2 || got[1] != helloReply {
		t.Fatal(got)
	}
	if m, err := sub.ReceiveMessage(t.Context()); err != nil || m.Payload != `{"status":"ok","data":{"a":1}}` {
		t.Error(m, err)
	}
}

// TestBadKeys: keys of requests may be missing or have another type, and the queue may contain anything.
func TestBadKeys(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	ctx := t.Context()
	s.RPush(ctx, queue, "", "x y", "-1", strings.Repeat("9", 30), strings.Repeat("x", 1<<20))
	s.RPush(ctx, "CERBAS-REQUEST-0000000007", "a list")
	s.RPush(ctx, queue, 7, 8)
	s.Set(ctx, "CERBAS-COUNTER", 8, 0)
	startGateway(t, startNode(t), Options{URL: s.url(), Timeout: 100 * time.Millisecond})
	for _, channel := range []string{"CERBAS-RESPONSE-1-0000000007", "CERBAS-RESPONSE-1-0000000008"} {
		if got := s.receive(channel); got != `{"status":"error","data":"bad call: there is no request of this number"}` {
			t.Error(got)
		}
	}
	if got := s.call(clientNames, `{"func":"text"}`); !strings.HasPrefix(got, `{"status":"ok"`) {
		t.Error(got)
	}
	wait.Until(t, "the keys of requests are removed", s.onlyState)
}

// TestLostData: if Redis loses its data, numbers are used again. A client does not get the reply to an earlier request of its number.
func TestLostData(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})
	s.push(clientNames, `{"func":"text"}`)
	wait.Until(t, "the reply waits", func() bool { return g.Status().Waiting == 1 })
	if err := s.FlushAll(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	if got := s.call(clientNames, `{"func":"echo","args":[1],"delay":1500}`); got != `{"status":"ok","data":[1]}` {
		t.Error(got)
	}
}

// proxy forwards connections to Redis. Redis does not learn of the end of those that break, as when a router forgets them.
type proxy struct {
	net.Listener
	mu     sync.Mutex
	broken bool // for good
	conns  []net.Conn
	redis  []net.Conn
}

func startProxy(t *testing.T, s *server) *proxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: ln}
	var copying sync.WaitGroup
	copying.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			r, err := net.Dial("tcp", s.addr())
			if err != nil {
				c.Close()
				continue
			}
			p.mu.Lock()
			if p.redis = append(p.redis, r); p.broken {
				c.Close()
			} else {
				p.conns = append(p.conns, c)
				copying.Go(func() { _, _ = io.Copy(r, c) })
				copying.Go(func() { _, _ = io.Copy(c, r); c.Close() })
			}
			p.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		ln.Close()
		p.cut(true)
		for _, c := range p.redis {
			c.Close()
		}
		copying.Wait()
	})
	return p
}

// cut breaks all connections, and with forever also later ones.
func (p *proxy) cut(forever bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.broken = forever
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// TestBrokenConnections: commands that Redis runs late, for connections that have ended, take no requests.
func TestBrokenConnections(t *testing.T) {
	long.Test(t)
	s := startRedis(t)
	p := startProxy(t, s)
	g, _ := startGateway(t, startNode(t), Options{URL: "redis://" + p.Addr().String() + "/1"})
	batch := func() string { return s.HGet(t.Context(), callsStart+g.id, "batch").Val() }
	for range 8 {
		if got := s.callList(`{"func":"text","reply":"list"}`); got != `{"status":"ok","data":"hello <world>!"}` {
			t.Error(got)
		}
		before := batch()
		p.cut(false)
		wait.Until(t, "the gateway has another connection", func() bool { return batch() != before })
	}
}

// TestPowerLoss: of the requests that are made after a gateway has lost its network, at most one is lost.
func TestPowerLoss(t *testing.T) {
	long.Costly(t)
	s := startRedis(t)
	p, node := startProxy(t, s), startNode(t)
	g, _ := startGateway(t, node, Options{URL: "redis://" + p.Addr().String() + "/1"})
	wait.Until(t, "the gateway is connected", func() bool { return g.Status().Problem == "" })
	s.call(clientNames, `{"func":"text"}`)
	p.cut(true)
	var lost atomic.Int64
	var clients sync.WaitGroup
	for range 20 {
		clients.Go(func() {
			if got := s.callList(`{"func":"text","reply":"list"}`); strings.Contains(got, "has died") {
				lost.Add(1)
			} else if !strings.Contains(got, "hello") {
				t.Error(got)
			}
		})
	}
	startGateway(t, node, Options{URL: s.url()})
	clients.Wait()
	if lost.Load() > 1 {
		t.Errorf("%d of 20 requests were lost", lost.Load())
	}
}

// runGateway is the process that TestKilledGateways kills.
func runGateway(url string) {
	ctx := context.Background()
	fail := func(err error) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	node, err := kith.Start(ctx, kith.Config{Standalone: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		fail(err)
	}
	options, err := goredis.ParseURL(url)
	if err != nil {
		fail(err)
	}
	runs := goredis.NewClient(options)
	err = node.Handle("run", func(ctx context.Context, r transport.Message) (transport.Message, error) {
		err := runs.HIncrBy(ctx, "runs", string(r.Body), 1).Err()
		time.Sleep(rand.N(20 * time.Millisecond))
		return transport.Message{Body: r.Body}, err
	})
	if err != nil {
		fail(err)
	}
	g, err := New(Options{URL: url})
	if err != nil {
		fail(err)
	}
	g.lease = 2 * time.Second
	fmt.Println("ready")
	fail(g.Serve(ctx, node))
}

// startProcess starts a gateway as a process of its own.
func startProcess(t *testing.T, s *server) *process.Process {
	t.Helper()
	cmd := process.Self()
	cmd.Env = []string{beGateway + "=" + s.url(), "HOME=" + t.TempDir()}
	p := process.Start(t, cmd)
	p.AwaitLine(t, "ready")
	return p
}

// TestKilledGateways kills gateways at random. Each request gets a reply, and each function runs at most once.
func TestKilledGateways(t *testing.T) {
	long.Costly(t)
	s := startRedis(t)
	processes := []*process.Process{startProcess(t, s), startProcess(t, s), startProcess(t, s)}
	var clients sync.WaitGroup
	var next, lost atomic.Int64
	finished := make(chan struct{})
	const requests = 1000
	for range 32 {
		clients.Go(func() {
			for i := next.Add(1); i <= requests; i = next.Add(1) {
				request := fmt.Sprintf(`{"func":"run","args":%d,"delay":%d`, i, i%3*50)
				var got string
				if i%2 == 0 {
					got = s.call(clientNames, request+"}")
				} else {
					got = s.callList(request + `,"reply":"list"}`)
				}
				var reply struct {
					Status string
					Data   any
				}
				if err := json.Unmarshal([]byte(got), &reply); err != nil {
					t.Error(err)
				}
				ran := s.HGet(context.Background(), "runs", fmt.Sprint(i)).Val()
				switch {
				case reply.Status == "ok" && reply.Data == float64(i) && ran == "1":
				case reply.Status == "error" && strings.Contains(got, "has died") && (ran == "" || ran == "1"):
					lost.Add(1)
				default:
					t.Errorf("request %d ran %q times: %s", i, ran, got)
				}
			}
		})
	}
	go func() { defer close(finished); clients.Wait() }()
	kills := 0
	for ended := false; !ended; {
		select {
		case <-finished:
			ended = true
		case <-time.After(rand.N(time.Second)):
			i := rand.N(len(processes))
			processes[i].Kill()
			processes[i] = startProcess(t, s)
			kills++
		}
	}
	t.Logf("%d of %d requests were lost in %d kills", lost.Load(), requests, kills)
}
