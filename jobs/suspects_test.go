package jobs_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/replica"
)

// Fatal jobs kill each replica that runs them, and a supervisor restarts it after nine seconds.
func TestFatalJobsKeepMajority(t *testing.T) {
	long.Test(t)
	for _, nodes := range []int{3, 5} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) { testFatalJobs(t, nodes) })
	}
}

func testFatalJobs(t *testing.T, nodes int) {
	const fatal = -1
	var victims record[string]
	program := func(r *replica.Replica) {
		for _, name := range []string{"q", "other"} {
			r.Work(jobs.New[int](r.Node(), name, jobs.Options{}).Worker(8, func(ctx context.Context, j *job) error {
				if j.Args == fatal {
					victims.add(r.Node().Name())
				}
				return sleep(ctx, 30*time.Second)
			}))
		}
	}

	setup{nodes: nodes, program: program}.run(t, func(t *testing.T, c *cluster) {
		c.Await("all workers", func() bool { return c.summary().Workers == nodes })
		other := func() *jobs.Queue[int] { return jobs.New[int](c.Nodes()[0], "other", jobs.Options{}) }
		for i := range 3 * nodes {
			c.add(i, jobs.ID(fmt.Sprint(i)))
			other().Add(t.Context(), i, jobs.ID(fmt.Sprint(i)))
		}
		c.add(fatal, jobs.ID("fatal"))

		c.killVictims(&victims, 5)
		c.awaitEmpty()
		if j := c.get("fatal"); j.State != kithtype.JobSetAside || j.Crashes != 5 {
			t.Errorf("the fatal job is %+v", j)
		}
		for i := range 3 * nodes {
			for _, q := range []*jobs.Queue[int]{c.queue(), other()} {
				if err := q.Wait(t.Context(), fmt.Sprint(i)); err != nil {
					t.Error(err)
				}
			}
		}
	})
}

// killVictims kills the nodes that are added to victims, and restarts each after nine seconds, until so
// many have returned. A majority must remain.
func (c *cluster) killVictims(victims *record[string], count int) {
	c.t.Helper()
	nodes, down, kills := len(c.Nodes()), make(map[string]time.Time), 0
	for began := time.Now(); kills < count || len(down) > 0; time.Sleep(10 * time.Millisecond) {
		for _, name := range victims.list()[kills:] {
			c.Kill(name)
			down[name] = time.Now()
			kills++
		}
		for name, since := range down {
			if time.Since(since) > 9*time.Second {
				c.Restart(name)
				delete(down, name)
			}
		}
		if len(down) > nodes/2 || time.Since(began) > 10*time.Minute {
			c.t.Fatalf("after %d kills and %v, these are down: %v", kills, time.Since(began), down)
		}
	}
}

// A crash also makes suspects of the jobs that the worker had in advance.
func TestFatalJobAmongShortOnes(t *testing.T) {
	long.Test(t)
	const fatal = -1
	var victims record[string]
	setup{nodes: 3, slots: 4, work: func(ctx context.Context, node *kith.Node, j *job) error {
		if j.Args == fatal {
			victims.add(node.Name())
			return sleep(ctx, time.Minute)
		}
		return sleep(ctx, 10*time.Millisecond)
	}}.run(t, func(t *testing.T, c *cluster) {
		c.addBacklog(400)
		id := c.add(fatal, jobs.Delay(time.Second))
		c.addBacklog(400)

		c.killVictims(&victims, 5)
		c.awaitEmpty()
		if q := c.summary(); q.SetAside != 1 || c.get(id).State != kithtype.JobSetAside {
			t.Errorf("the queue is %+v", q)
		}
	})
}

// A job that exceeds a lowered value_bytes cannot record its crashes, so it is a suspect from the start.
func TestOversizeJobNeedsSpareNode(t *testing.T) {
	setup{nodes: 3, program: func(r *replica.Replica) {
		r.Work(jobs.New[string](r.Node(), "q", jobs.Options{}).Worker(1, func(context.Context, *jobs.Job[string]) error { return nil }))
	}}.run(t, func(t *testing.T, c *cluster) {
		id, err := jobs.New[string](c.Node("alpha"), "q", jobs.Options{}).Add(t.Context(), strings.Repeat("x", 2000), jobs.Delay(10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		c.Kill("charlie")
		time.Sleep(3 * time.Second)
		c.setLimits(func(l *kithtype.Limits) { l.ValueBytes = 1 << 10 })

		if time.Sleep(25 * time.Second); c.get(id).State != kithtype.JobWaiting {
			t.Fatalf("without a spare node, the job is %s", c.get(id).State)
		}
		c.Restart("charlie")
		c.awaitState(id, kithtype.JobSucceeded)
	})
}

// The node that has lost the job stays down.
func TestTimeUntilNextRun(t *testing.T) {
	tests := []struct {
		name     string
		nodes    int
		fault    func(*kithtest.Cluster, string)
		from, to time.Duration // after the end of the node's session
	}{
		{"crash with a spare node", 5, (*kithtest.Cluster).Kill, 0, time.Second},
		{"crash without one", 3, (*kithtest.Cluster).Kill, 9 * time.Second, 11 * time.Second},
		{"silence", 3, (*kithtest.Cluster).PowerOff, 0, time.Second},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			setup{nodes: test.nodes, slots: 1, work: func(ctx context.Context, _ *kith.Node, j *job) error {
				if j.Attempt > 1 {
					return nil
				}
				return sleep(ctx, time.Hour)
			}}.run(t, func(t *testing.T, c *cluster) {
				time.Sleep(2 * time.Second)
				id := c.add(0)
				test.fault(c.Cluster, c.awaitState(id, kithtype.JobRunning).Worker)
				c.Await("the end of the session", func() bool { return c.summary().Workers < test.nodes })

				began := time.Now()
				if err := c.queue().Wait(t.Context(), id); err != nil || time.Since(began) < test.from || time.Since(began) > test.to {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
		})
	}
}
