package redis

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/internal/testutil/wait"
	"github.com/kith-go/kith/transport"
)

const helloReply = `{"status":"ok","data":"hello <world>!"}`

// do runs a command whose arguments are separated by spaces.
func (s *server) do(command string) {
	s.t.Helper()
	var args []any
	for arg := range strings.FieldsSeq(command) {
		args = append(args, arg)
	}
	if err := s.Do(context.Background(), args...).Err(); err != nil {
		s.t.Fatalf("%s: %v", command, err)
	}
}

// awaitProblem waits until the status contains text, or no problem if text is empty.
func awaitProblem(t *testing.T, g *Gateway, text string) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		problem := g.Status().Problem
		if strings.Contains(problem, text) && (text != "" || problem == "") {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the problem is %q, want %q", problem, text)
		}
	}
}

// TestRefusedReplies: the status shows that Redis refuses a reply, which arrives once it is allowed.
func TestRefusedReplies(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct{ name, rules string }{
		{"no channels", "resetchannels"},
		{"no MessagePack channels", "resetchannels &CERBAS-RESPONSE-*"},
		{"no PUBLISH", "-publish"},
		{"no PUBSUB", "-pubsub"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := startRedis(t)
			s.do("ACL SETUSER kith on >pw ~* &* +@all " + tc.rules)
			var log logged
			g, _ := startGateway(t, startNode(t), Options{URL: "redis://kith:pw@" + s.addr(), Logger: slog.New(slog.NewTextHandler(&log, nil))})

			if !strings.Contains(s.Info(t.Context(), "server").Val(), "redis_version:6.") {
				awaitProblem(t, g, "the user has no permission for PUB") // before the first request
			}

			channel := s.push(clientNames, `{"func":"text"}`)
			awaitProblem(t, g, "replies to clients of Redis fail: ")
			awaitProblem(t, g, "access list")
			wait.Until(t, "the problem is logged", func() bool { return strings.Contains(log.all(), "replies to clients of Redis fail") })
			t.Log(g.Problems())

			s.do("ACL SETUSER kith allchannels +@all")
			if got := s.receive(channel); got != helloReply {
				t.Error(got)
			}
			awaitProblem(t, g, "")
		})
	}
}

// TestRefusedListReply: a reply that cannot be put into its list is reported and retried.
func TestRefusedListReply(t *testing.T) {
	t.Parallel()
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})

	s.do("SET CERBAS-RESPONSE-1-0000000001 occupied")
	list := s.push(clientNames, `{"func":"text","reply":"list"}`)
	awaitProblem(t, g, "WRONGTYPE")

	s.do("DEL " + list)
	if got := s.BLPop(t.Context(), time.Minute, list).Val(); len(got) != 2 || got[1] != helloReply {
		t.Error(got)
	}
	awaitProblem(t, g, "")
}

// TestUnreceivedReplies: lost replies and unseen rejections are problems; unwanted results are not.
func TestUnreceivedReplies(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct{ name, request, want string }{
		{"result", `{"func":"text"}`, ""},
		{"error of the function", `{"func":"fail"}`, ""},
		{"unknown function", `{"func":"txet"}`, `Undefined function "txet"`},
		{"malformed", `{"func":"text","delay":"1m"}`, "delay must be a number"},
		{"refused", `{"func":"text","reply":"list"}`, "a reply to a client of Redis was lost: "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := startRedis(t)
			g, stop := startGateway(t, startNode(t), Options{URL: s.url()})
			awaitProblem(t, g, "")

			s.do("SET CERBAS-RESPONSE-1-0000000001 occupied")
			s.push(clientNames, tc.request)
			wait.Until(t, "the request is served", func() bool { return g.Status().Calls == 1 })
			stop() // gives up the reply after a second instead of 30
			awaitProblem(t, g, tc.want)
		})
	}
}

func TestInvalidEntriesAreReported(t *testing.T) {
	t.Parallel()
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})

	s.do(`RPUSH CERBAS-QUEUE {"func":"text"}`)
	awaitProblem(t, g, "not request numbers")
}

func TestForgottenRequestIsReported(t *testing.T) {
	t.Parallel()
	s, node := startRedis(t), startNode(t)
	err := node.Handle("flush", func(ctx context.Context, _ transport.Message) (transport.Message, error) {
		return transport.Message{}, s.FlushAll(ctx).Err()
	})
	if err != nil {
		t.Fatal(err)
	}
	g, _ := startGateway(t, node, Options{URL: s.url(), Timeout: time.Minute})

	s.push(clientNames, `{"func":"flush"}`)
	awaitProblem(t, g, "no longer knows its request")
}

func TestEvictionPolicy(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startRedis(t, "--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru")
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})
	awaitProblem(t, g, "loses queued and delayed requests when it is full: its eviction policy is allkeys-lru")
	if got := s.call(clientNames, `{"func":"text"}`); got != helloReply {
		t.Error(got)
	}

	s.do("CONFIG SET maxmemory 0") // without a limit, Redis evicts nothing
	awaitProblem(t, g, "")

	s.do("CONFIG SET maxmemory-policy volatile-lru")
	s.do("CONFIG SET maxmemory 16mb")
	for i := range 32 {
		s.Set(t.Context(), "cached"+strings.Repeat("-", i), strings.Repeat("x", 1<<20), time.Hour)
	}
	awaitProblem(t, g, "it evicts keys with the eviction policy volatile-lru")
}

// TestNoPermissionForInfo: the gateway is healthy without INFO, and logs what it cannot check.
func TestNoPermissionForInfo(t *testing.T) {
	t.Parallel()
	s := startRedis(t)
	s.do("ACL SETUSER kith on >pw ~* &* +@all -info")
	var log logged
	g, _ := startGateway(t, startNode(t), Options{URL: "redis://kith:pw@" + s.addr(), Logger: slog.New(slog.NewTextHandler(&log, nil))})

	wait.Until(t, "a warning is logged", func() bool { return strings.Contains(log.all(), "cannot check the eviction policy") })
	awaitProblem(t, g, "")
}

// TestShortDelay: no command waits without a limit, as Redis 6.2 does for a limit of a millisecond.
func TestShortDelay(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})
	awaitProblem(t, g, "")

	err := s.Do(t.Context(), "BLMOVE", "empty", "other", "LEFT", "RIGHT", blockSeconds(time.Millisecond)).Err()
	if ignoreNil(err) != nil {
		t.Fatal(err)
	}
	for range 10 {
		if got := s.callList(`{"func":"text","reply":"list","delay":1}`); got != helloReply {
			t.Error(got)
		}
	}
}

// TestDelayForms: each of these requests waits in Redis.
func TestDelayForms(t *testing.T) {
	t.Parallel()
	s := startRedis(t)
	g, _ := startGateway(t, startNode(t), Options{URL: s.url()})

	forms := []string{`"delay":3600000`, `"delay":3.6e6`, `"delay":"3600000"`, `"Delay":3600000`}
	for _, form := range forms {
		s.push(clientNames, `{"func":"text",`+form+`}`)
	}
	wait.Until(t, "all are taken", func() bool {
		return s.ZCard(t.Context(), delayedKey).Val()+int64(g.Status().Calls) == int64(len(forms))
	})
	if calls := g.Status().Calls; calls != 0 {
		t.Errorf("%d requests were answered at once", calls)
	}
}

// clusterPort returns a port for Redis Cluster, which also listens 10,000 above it. Redis 6.2 has no
// option for that.
func clusterPort(t *testing.T) (port int) {
	t.Helper()
	wait.NoError(t, func() error {
		port = int(ports.Reserve(t))
		bus, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port+10000))
		if err != nil {
			return err
		}
		return bus.Close()
	})
	return port
}

// TestClusterIsRefused: the status names Redis Cluster, and no request is taken from it.
func TestClusterIsRefused(t *testing.T) {
	t.Parallel()
	s := startRedisAt(t, clusterPort(t), 0, "--cluster-enabled", "yes")
	node := startNode(t)

	for _, database := range []string{"/0", "/1"} {
		g, _ := startGateway(t, node, Options{URL: "redis://" + s.addr() + database})
		awaitProblem(t, g, "Redis Cluster is not supported")
	}
}

// TestPasswordIsNotRepeated: Redis quotes the arguments of a command that it does not know.
func TestPasswordIsNotRepeated(t *testing.T) {
	t.Parallel()
	s := startRedis(t, "--rename-command", "HELLO", "", "--rename-command", "AUTH", "")
	var log logged
	g, _ := startGateway(t, startNode(t), Options{URL: "redis://:hunter2@" + s.addr(), Logger: slog.New(slog.NewTextHandler(&log, nil))})

	awaitProblem(t, g, "unknown command")
	wait.Until(t, "the problem is logged", func() bool { return strings.Contains(log.all(), "unknown command") })
	if text := g.Status().Problem + log.all(); strings.Contains(text, "hunter2") {
		t.Error(text)
	}
}
