package api_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/need"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/replica"
	"github.com/kith-go/kith/tests/sim"
)

// The example's worker runs each job once while all replicas restart.
func TestPythonWorkerSurvivesDeploy(t *testing.T) {
	long.Test(t)
	python, key := need.Pyzmq(t), clusterkey.New()
	t.Setenv("KITH_MESSAGE_CLIENTS", "worker")
	queue := func(node *kith.Node) *jobs.Queue[string] { return jobs.New[string](node, "q", jobs.Options{}) }
	opts := replicatest.Options(t, replica.Config{}, func(_ context.Context, r *replica.Replica) error {
		r.Work(queue(r.Node()).Offer())
		return r.Wait()
	})
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key = key.Text() }
	c, ctx := kithtest.Start(t, 3, opts), sim.WithTimeout(t, 3*time.Minute)

	cmd, pair := exec.CommandContext(ctx, python, "../../../examples/python-worker/worker.py", "q"), key.CurveClient("worker")
	for _, node := range c.Nodes() {
		cmd.Args = append(cmd.Args, fmt.Sprint("tcp://127.0.0.1:", node.Self().Port))
	}
	cmd.Env = append(os.Environ(), "KITH_SERVER_KEY="+key.CurveServer().Public, "KITH_CLIENT_KEY="+pair.Public, "KITH_CLIENT_SECRET="+pair.Secret)
	worker := process.Start(t, cmd)

	var ids []string
	for _, name := range kithtest.Names(3) {
		for i := range 30 {
			id := fmt.Sprint(name, i)
			ids = append(ids, sim.NoError(queue(c.Node(name)).Add(ctx, id, jobs.ID(id))))
		}
		c.Await("the worker is busy", func() bool { return worker.Stdout.Contains(name) })
		c.Leave(name)
		if err := c.Restart(name).Ready(ctx); err != nil {
			t.Fatal(err)
		}
	}

	for _, id := range ids {
		if err := queue(c.Node("alpha")).Wait(ctx, id); err != nil {
			t.Fatal(err, &worker.Stderr)
		}
	}
	c.Await("the last output", func() bool { return strings.Count(worker.Stdout.String(), "\n") >= len(ids) })
	ran := strings.Fields(strings.ReplaceAll(worker.Stdout.String(), `"`, ""))
	if !slices.Equal(slices.Sorted(slices.Values(ran)), slices.Sorted(slices.Values(ids))) {
		t.Errorf("the worker ran %v", ran)
	}
}
