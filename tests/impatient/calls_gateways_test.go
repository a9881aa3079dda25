package impatient

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/kith-go/kith/gateway/redis"
	"github.com/kith-go/kith/gateway/unixsocket"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/acomm"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/tests/sim"
)

// gatewayCalls need real sockets.
var gatewayCalls = []call{
	{"hang up on Redis", func(c *caller) error { return c.claim(c.callThroughRedis(c.ctx())) }},
	{"redis.Serve", func(c *caller) error {
		c.others.Go(func() { // this gateway or another one must answer
			defer c.giveUp()
			time.Sleep(aWhile)
			ctx := sim.WithTimeout(c.t, wait.Patience)
			if err := c.callThroughRedis(ctx); ctx.Err() != nil {
				c.errorf("a request has got no reply: %v", err)
			}
		})
		return redis.Serve(c.ctx(), c.Node, c.redisOptions())
	}},

	{"hang up on the unix socket", func(c *caller) error {
		path := filepath.Join(c.gateways.dir, c.id)
		hook := must(net.Listen("unix", path))
		context.AfterFunc(c.ctx(), func() { hook.Close() })

		var frame bytes.Buffer
		request := acomm.Request{ID: c.id, Task: "echo", ResponseHook: acomm.UnixURL(path), Args: must(json.Marshal(c.id))}
		check(acomm.WriteFrame(&frame, must(json.Marshal(request))))
		c.sendAndHangUp("unix", filepath.Join(c.socketDir(), "coordinator", c.Name()+".sock"), frame.Bytes())

		reply, err := hook.Accept()
		if err != nil {
			return err
		}
		return reply.Close()
	}},
	{"unixsocket.Serve", func(c *caller) error {
		defer time.AfterFunc(aWhile, c.giveUp).Stop()
		return unixsocket.Serve(c.ctx(), c.Node, unixsocket.Options{Dir: filepath.Join(c.gateways.dir, c.id)})
	}},
	{"httpapi.Start", func(c *caller) error {
		server, err := httpapi.Start(c.ctx(), c.Node, httpapi.Config{})
		return c.undo(err, func(context.Context) error { return server.Close() })
	}},
}

// gateways are a Redis server, and a directory for unix sockets.
type gateways struct {
	redisAddr string
	dir       string
}

func newGateways(t *testing.T) *gateways {
	program := need.Program(t, "redis-server", "redis-server")
	port := fmt.Sprint(ports.Reserve(t))
	g := &gateways{redisAddr: "127.0.0.1:" + port, dir: must(os.MkdirTemp("", "kith"))} // t.TempDir is too long for a socket
	t.Cleanup(func() { os.RemoveAll(g.dir) })

	process.Start(t, exec.Command(program, "--bind", "127.0.0.1", "--port", port, "--dir", g.dir, "--save", ""))
	client := g.newClient()
	defer client.Close()
	wait.NoError(t, func() error { return client.Ping(t.Context()).Err() })
	return g
}

func (g *gateways) newClient() *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: g.redisAddr, DB: 1, Protocol: 2, MaxRetries: -1})
}

func (r *replica) serveGateways(ctx context.Context) {
	r.running.Go(func() { redis.Serve(ctx, r.Node, r.redisOptions()) })
	r.running.Go(func() { unixsocket.Serve(ctx, r.Node, unixsocket.Options{Dir: r.socketDir(), Logger: newLogger(r.t)}) })
}

func (r *replica) socketDir() string { return filepath.Join(r.gateways.dir, r.Name()) }

func (s *site) redisOptions() redis.Options {
	return redis.Options{URL: "redis://" + s.gateways.redisAddr + "/1", Logger: newLogger(s.t)}
}

// callThroughRedis calls the function echo, and hangs up when ctx ends.
func (c *caller) callThroughRedis(ctx context.Context) error {
	client := c.gateways.newClient()
	defer client.Close()
	defer context.AfterFunc(ctx, func() { client.Close() })()

	number := "10" + strings.TrimPrefix(c.id, "id")
	request := client.TxPipeline()
	request.Set(ctx, "CERBAS-REQUEST-"+number, fmt.Sprintf(`{"func": "echo", "args": {"id": %q}, "reply": "list"}`, c.id), 0)
	request.RPush(ctx, "CERBAS-QUEUE", number)
	if _, err := request.Exec(ctx); err != nil {
		return err
	}

	reply, err := client.BLPop(ctx, 0, "CERBAS-RESPONSE-1-"+number).Result()
	if err == nil && !strings.Contains(reply[1], c.id) {
		return errors.New(reply[1])
	}
	return err
}

// leftInRedis returns the keys that never expire, except those of the gateways that still run.
func (s *site) leftInRedis() (left []string) {
	if s.gateways == nil {
		return nil
	}

	ctx, client := s.t.Context(), s.gateways.newClient()
	defer client.Close()

	const members = "CERBAS-KITH-GATEWAYS"
	permanent := []string{members, "CERBAS-COUNTER", "CERBAS_COUNTER"}
	for i, id := range must(client.ZRange(ctx, members, 0, -1).Result()) {
		permanent = append(permanent, "CERBAS-KITH-CALLS-"+id)
		if i >= len(s.replicas) {
			left = append(left, "the lease of a gateway")
		}
	}

	for _, key := range must(client.Keys(ctx, "*").Result()) {
		if !slices.Contains(permanent, key) && client.TTL(ctx, key).Val() == -1 {
			left = append(left, "in Redis, the key "+key)
		}
	}
	return left
}
