package api_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// A Python client that the environment admits reaches a whole fleet through an observer.
func TestPlainSockets(t *testing.T) {
	long.Test(t)
	python := need.Pyzmq(t)
	t.Setenv("KITH_MESSAGE_CLIENTS", "reporter, dashboard\n")
	key := clusterkey.New()
	c := kithtest.Start(t, 3, kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.Key = key.Text() }})
	entry := c.AddObserver("olive")
	c.AwaitAlive()

	whoami := func(n *kith.Node) transport.Handler {
		return func(_ context.Context, m transport.Message) (transport.Message, error) {
			return transport.Message{Body: fmt.Appendf(nil, "%s runs %s for %q", n.Name(), m.Subject, m.Peer)}, nil
		}
	}
	bravo, charlie := c.Node("bravo"), c.Node("charlie")
	for n, priority := range map[*kith.Node]int{bravo: 2, charlie: 1} {
		if err := n.Handle("who", whoami(n), transport.Priority(priority)); err != nil {
			t.Fatal(err)
		}
	}

	ctx := sim.WithTimeout(t, 2*time.Minute)
	sim.NoError(bravo.Group("db").Join(ctx))
	running, stop := context.WithCancel(ctx)
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop()
	worker.Go(func() {
		_ = charlie.Shards("users", 2).Run(running, func(_ context.Context, s *shard.Shard) error {
			s.Handle(whoami(charlie))
			<-s.Draining()
			return nil
		})
	})
	c.Await("the observer knows the handlers and shards", func() bool {
		reply, _ := entry.Call(ctx, "who", nil)
		_, err := entry.FindShards(ctx, "users")
		return reply.Peer == "charlie" && err == nil
	})

	client := func(args ...string) *exec.Cmd {
		endpoint, pair := fmt.Sprint("tcp://127.0.0.1:", entry.Self().Port), key.CurveClient("dashboard")
		cmd := exec.CommandContext(ctx, python, append([]string{"../../../examples/python-client/client.py", endpoint}, args...)...)
		cmd.Env = append(os.Environ(),
			"KITH_SERVER_KEY="+key.CurveServer().Public, "KITH_CLIENT_KEY="+pair.Public, "KITH_CLIENT_SECRET="+pair.Secret)
		return cmd
	}
	for _, tc := range []struct{ subject, option, want string }{
		{"who", "timeout=25s", `charlie runs who for ""`},
		{"who", "node=bravo", `bravo runs who for ""`},
		{"who", "leader=db", `bravo runs who for ""`},
		{"alice", "shard=users", `charlie runs alice for ""`},
		{"alice", "shard=nothing", "not done: no workers: "},
	} {
		if out, _ := client("call", tc.subject, "", tc.option).CombinedOutput(); !strings.HasPrefix(string(out), tc.want) {
			t.Errorf("%s: got %q, want %q", tc.option, out, tc.want)
		}
	}
	if out, _ := client("call", "who", "", "leader=vacant", "timeout=200ms").CombinedOutput(); !strings.HasPrefix(string(out), "not done: ") {
		t.Errorf("a group without a leader: %q", out)
	}

	subscriber := process.Start(t, client("subscribe", "state/"))
	for _, n := range c.Nodes() {
		c.Await("the subscriber hears "+n.Name(), func() bool {
			sim.NoError(n.Publish(ctx, "state/"+n.Name(), []byte("up")))
			return subscriber.Stdout.Contains("state/" + n.Name() + " up")
		})
	}
}
