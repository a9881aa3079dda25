package sockets_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// The example's code, with one endpoint and with three, outlasts rolling restarts. Each restart of one
// of its nodes costs at most one answer, and no request fails or runs twice.
func TestPythonInRollingRestarts(t *testing.T) {
	long.Costly(t)
	python := need.Pyzmq(t)

	var ran sync.Map
	opts := options()
	opts.Run = func(ctx context.Context, _ *kithtest.Cluster, node *kith.Node) error {
		sim.Must(t, node.Handle("once", replyWith(func(m transport.Message) []byte {
			if _, again := ran.LoadOrStore(string(m.Body), true); again {
				t.Errorf("request %s has run twice", m.Body)
			}
			return nil
		})))
		<-ctx.Done()
		return nil
	}
	c := kithtest.Start(t, 3, opts)

	var endpoints []string
	for _, n := range c.Nodes() {
		endpoints = append(endpoints, fmt.Sprint("tcp://127.0.0.1:", n.Self().Port))
	}
	key := sim.NoError(clusterkey.Parse(c.Key()))
	callers := map[int]*process.Process{} // by the number of endpoints
	for _, n := range []int{1, 3} {
		cmd := exec.CommandContext(t.Context(), python, "testdata/caller.py", strings.Join(endpoints[:n], ","), fmt.Sprint(n))
		cmd.Env = append(os.Environ(), "KITH_SERVER_KEY="+key.CurveServer().Public,
			"KITH_CLIENT_KEY="+key.CurveClient("desk").Public, "KITH_CLIENT_SECRET="+key.CurveClient("desk").Secret)
		sim.NoError(cmd.StdinPipe())
		callers[n] = process.Start(t, cmd)
	}
	awaitProgress := func() {
		for _, p := range callers {
			before := strings.Count(p.Stdout.String(), "ok \n")
			c.Await("further replies", func() bool { return strings.Count(p.Stdout.String(), "ok \n") > before+30 })
		}
	}

	const rounds = 10
	for range rounds {
		for _, name := range kithtest.Names(3) {
			awaitProgress()
			c.Leave(name)
			c.Restart(name)
		}
	}
	awaitProgress()

	for n, p := range callers {
		out := p.Stdout.String()
		replies, lost := strings.Count(out, "ok \n"), strings.Count(out, "unanswered\n")
		t.Logf("%d endpoints: %d replies, %d unanswered", n, replies, lost)
		if failures := strings.NewReplacer("ok \n", "", "unanswered\n", "").Replace(out); lost > n*rounds || failures != "" {
			t.Errorf("%d endpoints: %d unanswered; failures:\n%s", n, lost, failures)
		}
	}
}
