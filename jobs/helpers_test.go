package jobs_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/jobstore"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtest/replicatest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/replica"
)

type job = jobs.Job[int]

// setup describes replicas in virtual time, which have a worker each unless program is set.
type setup struct {
	nodes, slots int
	options      jobs.Options
	work         func(ctx context.Context, node *kith.Node, j *job) error
	program      func(r *replica.Replica)
}

// cluster is the result of a setup.
type cluster struct {
	*kithtest.Cluster
	t       *testing.T
	options jobs.Options
}

func (s setup) run(t *testing.T, test func(t *testing.T, c *cluster)) {
	program := func(_ context.Context, r *replica.Replica) error {
		if s.program != nil {
			s.program(r)
		} else if s.work != nil {
			r.Work(jobs.New[int](r.Node(), "q", s.options).Worker(s.slots, func(ctx context.Context, j *job) error {
				return s.work(ctx, r.Node(), j)
			}))
		}
		return r.Wait()
	}
	o := replicatest.Options(t, replica.Config{}, program)
	o.Seed, o.Conditions = 1, memnet.Conditions{Delay: 250 * time.Microsecond}
	o.Logger = slog.New(slog.DiscardHandler)

	kithtest.Virtual(t, s.nodes, o, func(t *testing.T, nodes *kithtest.Cluster) {
		c := &cluster{nodes, t, s.options}
		if s.work != nil {
			c.Await("all workers", func() bool { return c.summary().Workers == s.nodes })
		}
		test(t, c)
	})
}

// queue returns the queue on the first node that runs.
func (c *cluster) queue() *jobs.Queue[int] { return jobs.New[int](c.Nodes()[0], "q", c.options) }

func (c *cluster) add(args int, options ...jobs.Option) string {
	c.t.Helper()
	id, err := c.queue().Add(c.t.Context(), args, options...)
	if err != nil {
		c.t.Fatal(err)
	}
	return id
}

func (c *cluster) get(id string) kithtype.Job {
	c.t.Helper()
	j, err := c.queue().Get(c.t.Context(), id)
	if err != nil {
		c.t.Fatal(err)
	}
	return j
}

func (c *cluster) awaitState(id string, want kithtype.JobState) kithtype.Job {
	c.t.Helper()
	c.Await("a job that is "+string(want), func() bool { return c.get(id).State == want })
	return c.get(id)
}

// summary returns the zero value while the node has no state.
func (c *cluster) summary() kithtype.JobQueue {
	keys, err := jobstore.Freeze(c.Nodes()[0].Sys())
	if err != nil {
		return kithtype.JobQueue{}
	}
	return jobstore.KeysOf("q").Summarize(keys)
}

func (c *cluster) awaitEmpty() {
	c.t.Helper()
	c.Await("an empty queue", func() bool {
		q := c.summary()
		return q.Name != "" && q.Waiting+q.Delayed+q.Running == 0
	})
}

func (c *cluster) revision() uint64 {
	c.t.Helper()
	s, err := c.Nodes()[0].KV().Snapshot(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return uint64(s.Revision())
}

func sleep(ctx context.Context, d time.Duration) error {
	wakeup.Sleep(ctx, d)
	return context.Cause(ctx)
}

// record is a list that goroutines share.
type record[T any] struct {
	mu  sync.Mutex
	all []T
}

func (r *record[T]) add(v T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, v)
}

func (r *record[T]) list() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.all)
}

// gauge has the highest number of concurrent calls.
type gauge struct {
	mu        sync.Mutex
	now, most int
}

func (g *gauge) enter() (leave func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.now++
	g.most = max(g.most, g.now)
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.now--
	}
}

// takeMost returns the highest number since the last call.
func (g *gauge) takeMost() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	most := g.most
	g.most = g.now
	return most
}
