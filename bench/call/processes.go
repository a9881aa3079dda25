package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/micro"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers"
	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/transport"
)

// client calls the function.
type client interface {
	harness.Prober
	call(ctx context.Context) error
}

var registry = harness.Registry[client]{
	Kinds: map[string]func(context.Context, harness.Spec) (client, func(), error){
		"kith": startKith, "kith-load": loadKith, "gateway": startGateway, "nats": startNATS, "nats-load": loadNATS, "python": loadPython,
	},
	Jobs: map[string]func() harness.Job[client]{"load": func() harness.Job[client] { return new(loadJob) }},
}

// loadJob is a closed loop of calls.
type loadJob struct {
	harness.Loop
	ToLeader bool
}

// Run returns a *harness.Sample.
func (l *loadJob) Run(ctx context.Context, c client) (any, error) {
	if p, ok := c.(*python); ok {
		return p.load(ctx, l.Loop)
	}
	if k, ok := c.(kithClient); ok && l.ToLeader {
		k.options = toGroupLeader
		c = k
	}
	return l.Loop.Run(ctx, func(int) func(context.Context) error { return c.call })
}

// argument is what the function gets and returns.
var argument = []byte(fmt.Sprintf(`{"text":"%0100d"}`, 0))

func checkReply(reply []byte, err error) error {
	if err == nil && len(reply) != len(argument) {
		err = fmt.Errorf("wrong reply: %s", reply)
	}
	return err
}

// kithClient is a node that calls the function on any node.
type kithClient struct {
	harness.NoProber
	node    *servers.KithNode
	options []transport.CallOption
}

// group is led by the node that has the function.
const group = "service"

var toGroupLeader = []transport.CallOption{transport.LeaderOf(group)}

func (c kithClient) call(ctx context.Context) error {
	reply, err := c.node.Call(ctx, "echo", argument, c.options...)
	return checkReply(reply.Body, err)
}

// Probe calls the function at the leader.
func (c kithClient) Probe(ctx context.Context, _ int) error {
	c.options = toGroupLeader
	return c.call(ctx)
}

func loadKith(ctx context.Context, s harness.Spec) (client, func(), error) {
	node, err := servers.StartKith(ctx, s, slog.New(slog.NewTextHandler(os.Stderr, nil)))
	if err != nil {
		return nil, nil, err
	}
	return kithClient{node: node}, func() { node.Close() }, nil
}

// startKith starts a node that has the function, and leads the group.
func startKith(ctx context.Context, s harness.Spec) (client, func(), error) {
	c, stop, err := loadKith(ctx, s)
	if err != nil {
		return nil, nil, err
	}

	node, ended := c.(kithClient).node, make(chan error, 1)
	go func() {
		ended <- node.Group(group).Lead(ctx, 1, func(ctx context.Context) error { <-ctx.Done(); return nil })
	}()
	return c, func() { stop(); <-ended }, node.Handle("echo", func(_ context.Context, r transport.Message) (transport.Message, error) {
		return transport.Message{Body: r.Body}, nil
	})
}

// startGateway starts a node that has the function, and serves the Redis server that is the second member.
func startGateway(ctx context.Context, s harness.Spec) (client, func(), error) {
	url := s.Members[1].Name
	s.Members = s.Members[:1]
	c, stop, err := startKith(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	serving, end := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		served <- redis.Serve(serving, c.(kithClient).node, redis.Options{URL: url, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	}()
	return c, func() { end(); <-served; stop() }, nil
}

// startNATS starts a NATS server, and a micro service with a connection of its own.
func startNATS(_ context.Context, s harness.Spec) (client, func(), error) {
	stop, err := servers.StartNATS(&server.Options{ServerName: "nats", Host: "127.0.0.1", Port: s.Members[0].Client, NoSigs: true})
	if err != nil {
		return nil, nil, err
	}
	c, disconnect, err := loadNATS(nil, s)
	if err != nil {
		return nil, stop, err
	}
	service, err := micro.AddService(c.(natsClient).conn, micro.Config{Name: "bench", Version: "1.0.0"})
	if err == nil {
		err = service.AddEndpoint("echo", micro.HandlerFunc(func(r micro.Request) { r.Respond(r.Data()) }))
	}
	return c, func() { disconnect(); stop() }, err
}

type natsClient struct {
	harness.NoProber
	conn *nats.Conn
}

func loadNATS(_ context.Context, s harness.Spec) (client, func(), error) {
	conn, err := nats.Connect("nats://" + s.Members[0].ClientAddr())
	if err != nil {
		return nil, nil, err
	}
	return natsClient{conn: conn}, conn.Close, nil
}

func (c natsClient) call(ctx context.Context) error {
	reply, err := c.conn.RequestWithContext(ctx, "echo", argument)
	if err != nil {
		return err
	}
	return checkReply(reply.Data, nil)
}

// Probe calls the function.
func (c natsClient) Probe(ctx context.Context, _ int) error { return c.call(ctx) }

// python runs clients.py.
type python struct {
	harness.NoProber
	program, dir, url, system string
	answered                  bool
}

func loadPython(_ context.Context, s harness.Spec) (client, func(), error) {
	return &python{program: s.Members[2].Name, dir: s.Members[1].Dir, url: s.Members[1].Name, system: s.Members[3].Name}, func() {}, nil
}

func (*python) call(context.Context) error { return harness.ErrUnsupported }

// Probe waits for the first call.
func (p *python) Probe(ctx context.Context, _ int) error {
	if p.answered {
		return nil
	}
	s, err := p.load(context.WithoutCancel(ctx), harness.Loop{Callers: 1, Window: time.Second})
	if err == nil && s.Done() == 0 {
		err = errors.New("no answer yet")
	}
	p.answered = err == nil
	return err
}

func (p *python) load(ctx context.Context, l harness.Loop) (*harness.Sample, error) {
	seconds := func(d time.Duration) string { return fmt.Sprint(d.Seconds()) }
	cmd := exec.CommandContext(ctx, p.program, "clients.py", p.system, fmt.Sprint(l.Callers), seconds(l.Warmup), seconds(l.Window))
	cmd.Dir, cmd.Stderr = p.dir, os.Stderr
	cmd.Env = append(os.Environ(), "REDIS_URL="+p.url, "PYTHONDONTWRITEBYTECODE=1")
	out, err := process.Try(cmd)
	if err != nil {
		return nil, err
	}
	var latencies []int64
	if err := json.Unmarshal([]byte(out), &latencies); err != nil {
		return nil, err
	}
	s := &harness.Sample{Elapsed: l.Window}
	for _, microseconds := range latencies {
		s.Latency.Add(time.Duration(microseconds)*time.Microsecond, 1)
	}
	return s, nil
}
