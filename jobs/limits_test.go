package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/replica"
)

// setLimits changes the limits of the cluster, and returns a function that restores them.
func (c *cluster) setLimits(change func(*kithtype.Limits)) (restore func()) {
	c.t.Helper()
	ctx, node := c.t.Context(), c.Nodes()[0]
	before, err := node.Limits(ctx)
	changed := before
	change(&changed)
	if err := errors.Join(err, node.SetLimits(ctx, changed)); err != nil {
		c.t.Fatal(err)
	}
	return func() {
		if err := c.Nodes()[0].SetLimits(ctx, before); err != nil {
			c.t.Fatal(err)
		}
	}
}

// The limit has room for 430 outcomes, and each job is done before the next one comes. Only IDs can
// fill the queue, because none may be forgotten early.
func TestOutcomesLeaveRoomForJobs(t *testing.T) {
	for name, test := range map[string]struct {
		remember     time.Duration
		named, fills bool
	}{
		"with IDs":          {named: true, fills: true},
		"without IDs":       {},
		"with a short time": {remember: 10 * time.Second, named: true},
	} {
		t.Run(name, func(t *testing.T) {
			options := jobs.Options{MaxBytes: 80_000, Remember: test.remember}
			work := func(context.Context, *kith.Node, *job) error { return nil }
			setup{nodes: 1, slots: 1, options: options, work: work}.run(t, func(t *testing.T, c *cluster) {
				add := func(i int) (err error) {
					var id jobs.Option
					if test.named {
						id = jobs.ID(strconv.Itoa(i))
					}
					_, err = c.queue().Add(t.Context(), i, id)
					return err
				}

				var err error
				for i := 0; i < 500 && err == nil; i++ {
					err = add(i)
					time.Sleep(50 * time.Millisecond)
				}
				if full := errors.Is(err, jobs.ErrFull); full != test.fills || err != nil && !full {
					t.Fatalf("Add returned %v in the queue %+v", err, c.summary())
				}

				if !test.fills {
					return
				}
				if !strings.Contains(err.Error(), "Remember") {
					t.Errorf("the error names no remedy: %v", err)
				}
				time.Sleep(2 * time.Minute)
				if _, err := c.queue().Get(t.Context(), "400"); err != nil {
					t.Errorf("a late ID is forgotten: %v", err)
				}
			})
		})
	}
}

// Each failure needs a little room, and a backlog can have more of them than the reserve holds.
func TestFailuresLeaveReserve(t *testing.T) {
	const failing = 1000
	var healthy atomic.Bool
	var runs atomic.Int64
	setup{nodes: 1, slots: 64, work: func(_ context.Context, _ *kith.Node, j *job) error {
		if runs.Add(1); j.Args == 0 && !healthy.Load() {
			return errors.New(strings.Repeat("no luck ", 100))
		}
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, store := t.Context(), c.Node("alpha").KV()
		for i := 0; i < failing; i += 40 {
			txn := kv.Txn()
			for j := range 40 {
				c.queue().AddTo(txn, 0, jobs.ID(fmt.Sprintf("%0250d", i+j)), jobs.Delay(time.Second))
			}
			if _, err := store.Commit(ctx, txn); err != nil {
				t.Fatal(err)
			}
		}
		good := c.add(1, jobs.Delay(15*time.Second))

		// The quota is full even without the keys of the delays.
		c.setLimits(func(l *kithtype.Limits) { l.StateBytes = failing * 470 })
		time.Sleep(25 * time.Second)
		if j := c.get(good); j.State != kithtype.JobSucceeded {
			t.Errorf("the job behind the failing ones is %s, in the queue %+v", j.State, c.summary())
		}
		if n := runs.Load(); n > 10*failing {
			t.Errorf("%d runs of %d failing jobs", n, failing)
		}

		healthy.Store(true)
		time.Sleep(30 * time.Second)
		if q := c.summary(); q.Waiting+q.Delayed+q.Running+q.SetAside != 0 {
			t.Errorf("the queue is %+v", q)
		}
	})
}

// After value_bytes was lowered, the cluster refuses each new version of a large job.
func TestLoweredValueBytes(t *testing.T) {
	type args struct{ Name, Data string }
	var healthy atomic.Bool
	var runs record[string]

	setup{nodes: 1, program: func(r *replica.Replica) {
		r.Work(jobs.New[args](r.Node(), "q", jobs.Options{}).Worker(2, func(ctx context.Context, j *jobs.Job[args]) error {
			switch runs.add(j.Args.Name); {
			case healthy.Load() || j.Args.Name == "small":
				return nil
			case j.Args.Name == "crashes":
				return sleep(ctx, time.Hour)
			case j.Args.Name == "gives up":
				return jobs.ErrGiveUp
			}
			return errors.New("no luck")
		}))
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, large := t.Context(), strings.Repeat("x", 2000)
		add := func(a any, delay time.Duration) string {
			id, err := jobs.New[any](c.Node("alpha"), "q", jobs.Options{}).Add(ctx, a, jobs.Delay(delay))
			if err != nil {
				t.Fatal(err)
			}
			return id
		}
		checkRuns := func(when string) {
			t.Helper()
			id := add(map[string]any{"Name": "small"}, 0)
			if time.Sleep(time.Second); c.get(id).State != kithtype.JobSucceeded {
				t.Fatalf("%s, a small job is %s, in the queue %+v", when, c.get(id).State, c.summary())
			}
		}

		unknown := add(map[string]any{"Data": large, "Color": "red"}, 0)
		for _, name := range []string{"fails", "gives up", "crashes"} {
			add(map[string]any{"Name": name, "Data": large}, 2*time.Second)
		}
		time.Sleep(time.Second)
		restore := c.setLimits(func(l *kithtype.Limits) { l.ValueBytes = 1 << 10 })

		time.Sleep(15 * time.Second) // they wait as suspects do
		checkRuns("after the failures")
		c.Kill("alpha")
		c.Restart("alpha")
		time.Sleep(10 * time.Second)
		checkRuns("after the crash")
		healthy.Store(true)
		time.Sleep(11 * time.Minute)
		checkRuns("when no worker has known a field for ten minutes")
		if q := c.summary(); q.Waiting != 1 || q.Delayed+q.Running+q.SetAside != 0 || len(runs.list()) != 9 {
			t.Errorf("the queue is %+v, after the runs %q", q, runs.list())
		}

		restore()
		time.Sleep(11 * time.Minute)
		c.awaitState(unknown, kithtype.JobSetAside)
	})
}
