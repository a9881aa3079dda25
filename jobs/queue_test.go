package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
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

func TestOldestFirst(t *testing.T) {
	for _, took := range []time.Duration{0, time.Second} {
		var order record[int]
		setup{nodes: 1, slots: 1, work: func(ctx context.Context, _ *kith.Node, j *job) error {
			order.add(j.Args)
			return sleep(ctx, took)
		}}.run(t, func(t *testing.T, c *cluster) {
			for i := range 20 {
				c.add(i, jobs.ID(fmt.Sprint(100-i)))
			}
			txn := kv.Txn()
			for i := range 40 {
				c.queue().AddTo(txn, 20+i)
			}
			if _, err := c.Node("alpha").KV().Commit(t.Context(), txn); err != nil {
				t.Fatal(err)
			}
			c.awaitEmpty()
			if got := order.list(); len(got) != 60 || !slices.IsSorted(got) {
				t.Errorf("jobs of %v ran in the order %v", took, got)
			}
		})
	}
}

func TestIDIsAddedOnce(t *testing.T) {
	setup{nodes: 1, slots: 1, options: jobs.Options{Remember: 2 * time.Minute}, work: func(ctx context.Context, _ *kith.Node, _ *job) error {
		return sleep(ctx, time.Second)
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, q := t.Context(), c.queue()
		refused := func(when string) {
			t.Helper()
			if _, err := q.Add(ctx, 1, jobs.ID("x")); !errors.Is(err, jobs.ErrExists) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("%s: Add returned %v", when, err)
			}
			txn := kv.Txn().Then(kv.OpSet("order", nil))
			q.AddTo(txn, 1, jobs.ID("x"))
			if result, err := c.Node("alpha").KV().Commit(ctx, txn); err != nil || result.Succeeded {
				t.Errorf("%s: the transaction returned %+v, %v", when, result, err)
			}
		}

		c.add(1, jobs.ID("x"))
		anonymous := c.add(2)
		refused("before the end")
		c.awaitEmpty()
		if err := q.Wait(ctx, anonymous); err != nil {
			t.Error(err)
		}
		time.Sleep(90 * time.Second)
		refused("after the end")
		if err := q.Wait(ctx, anonymous); !errors.Is(err, jobs.ErrNotFound) {
			t.Errorf("the outcome of a job without an ID is still there: %v", err)
		}

		time.Sleep(time.Minute)
		if used := c.summary().Bytes; used != 0 {
			t.Errorf("an empty queue uses %d bytes", used)
		}
		c.add(1, jobs.ID("x"))
	})
}

func TestDelay(t *testing.T) {
	setup{nodes: 1, slots: 1, work: func(context.Context, *kith.Node, *job) error { return nil }}.run(t, func(t *testing.T, c *cluster) {
		began := time.Now()
		late, hurried := c.add(1, jobs.Delay(time.Minute)), c.add(2, jobs.Delay(time.Hour))
		if err := errors.Join(c.queue().Retry(t.Context(), hurried), c.queue().Wait(t.Context(), hurried)); err != nil {
			t.Fatal(err)
		}
		if s := c.get(late).State; s != kithtype.JobDelayed {
			t.Errorf("the job is %s", s)
		}
		if err := c.queue().Wait(t.Context(), late); err != nil || time.Since(began).Truncate(time.Second) != time.Minute {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

func TestLimitLetsOthersPass(t *testing.T) {
	var limited gauge
	setup{nodes: 3, slots: 2, work: func(ctx context.Context, _ *kith.Node, j *job) error {
		if j.Args == 1 {
			defer limited.enter()()
		}
		return sleep(ctx, time.Second)
	}}.run(t, func(t *testing.T, c *cluster) {
		for range 10 {
			c.add(1, jobs.Limit("prod", 2))
		}
		began := time.Now()
		if err := c.queue().Wait(t.Context(), c.add(2, jobs.Limit("test", 1))); err != nil || time.Since(began) > 1100*time.Millisecond {
			t.Errorf("another key took %v: %v", time.Since(began), err)
		}
		c.awaitEmpty()
		if most := limited.takeMost(); most != 2 {
			t.Errorf("%d jobs ran under a limit of 2", most)
		}
	})
}

func TestFailures(t *testing.T) {
	tests := []struct {
		want     string
		failures int
		work     func(j *job) error
	}{
		{"no luck", 3, func(*job) error { return errors.New("no luck") }},
		{"panic: oops", 3, func(*job) error { panic("oops") }},
		{"nil pointer", 3, func(*job) error { return (*fs.PathError)(nil) }},
		{"no such user", 1, func(*job) error { return fmt.Errorf("no such user: %w", jobs.ErrGiveUp) }},
		{"does not hold", 3, func(j *job) error { j.Txn.If(kv.IfExists().Of("nothing")); return nil }},
		{"out of bounds", 3, func(j *job) error { j.Txn.Then(kv.OpAdd("stock", -1, kv.AtLeast(0))); return nil }},
		{"Else", 1, func(j *job) error { j.Txn.Else(kv.OpSet("else", nil)); return nil }},
		{"\ufffd", 3, func(*job) error { return errors.New(strings.Repeat("\xff", 1<<20)) }},
	}
	var fixed atomic.Bool
	setup{nodes: 1, slots: 4, options: jobs.Options{Failures: 3}, work: func(_ context.Context, _ *kith.Node, j *job) error {
		if j.Txn.Then(kv.OpAdd("effects", 1)); fixed.Load() {
			return nil
		}
		return tests[j.Args].work(j)
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, q := t.Context(), c.queue()
		for i, test := range tests {
			id := c.add(i, jobs.ID(fmt.Sprint(i)))
			if err := q.Wait(ctx, id); !errors.Is(err, jobs.ErrSetAside) || !strings.Contains(err.Error(), test.want) {
				t.Errorf("want %q: %.200v", test.want, err)
			}
			if got := c.get(id).Failures; got != test.failures {
				t.Errorf("%q: set aside after %d failures", test.want, got)
			}
		}

		fixed.Store(true)
		for i := range tests {
			if err := errors.Join(q.Retry(ctx, fmt.Sprint(i)), q.Wait(ctx, fmt.Sprint(i))); err != nil {
				t.Error(err)
			}
		}
		if effects, _ := c.Node("alpha").KV().Get(ctx, "effects"); string(effects.Value) != fmt.Sprint(len(tests)) {
			t.Errorf("%s effects of %d jobs", effects.Value, len(tests))
		}
		if err := q.Retry(ctx, "0"); !errors.Is(err, jobs.ErrEnded) {
			t.Errorf("retrying a success: %v", err)
		}
	})
}

func TestCancel(t *testing.T) {
	var causes record[error]
	var running gauge
	setup{nodes: 3, slots: 1, work: func(ctx context.Context, node *kith.Node, j *job) error {
		defer running.enter()()
		if j.Args == 0 {
			return nil
		}
		causes.add(sleep(ctx, time.Hour))
		time.Sleep(time.Second)
		node.KV().Commit(context.Background(), kv.Txn().If(j.Fence()).Then(kv.OpSet("effect/fenced", nil)))
		j.Txn.Then(kv.OpSet("effect/final", nil))
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, q, one := t.Context(), c.queue(), jobs.Limit("k", 1)
		ids := []string{c.add(1, one), c.add(1, one), c.add(1, jobs.Delay(time.Second))}
		next := c.add(0, one)
		c.awaitState(ids[0], kithtype.JobRunning)

		for _, id := range slices.Backward(ids) {
			if err := errors.Join(q.Cancel(ctx, id), q.Cancel(ctx, id)); err != nil {
				t.Error(err)
			}
			if err := q.Wait(ctx, id); !errors.Is(err, jobs.ErrCanceled) {
				t.Errorf("Wait returned %v", err)
			}
		}
		if err := q.Wait(ctx, next); err != nil || running.takeMost() != 1 {
			t.Errorf("a canceled job has not kept its slot, or the next one failed: %v", err)
		}
		if got := causes.list(); !slices.Equal(got, []error{jobs.ErrCanceled}) {
			t.Errorf("the runs ended with %v", got)
		}
		if page, _ := c.Node("alpha").KV().List(ctx, "effect/"); len(page.Entries) > 0 {
			t.Errorf("a canceled job wrote %v", page.Entries)
		}
		if ended, unknown := q.Cancel(ctx, next), q.Cancel(ctx, "?"); !errors.Is(ended, jobs.ErrEnded) || !errors.Is(unknown, jobs.ErrNotFound) {
			t.Errorf("canceling a success: %v; an unknown job: %v", ended, unknown)
		}
	})
}

func TestFullQueue(t *testing.T) {
	setup{nodes: 1, options: jobs.Options{MaxBytes: 10_000}}.run(t, func(t *testing.T, c *cluster) {
		ctx, q, store := t.Context(), c.queue(), c.Node("alpha").KV()
		early := kv.Txn().Then(kv.OpSet("order", nil))
		if _, err := q.AddTo(early, 0); err != nil {
			t.Fatal(err)
		}
		fill := func() (added int) {
			for ; ; added++ {
				if _, err := q.Add(ctx, 0); err != nil {
					if !errors.Is(err, jobs.ErrFull) || !strings.Contains(err.Error(), "MaxBytes") || c.summary().Bytes > 10_000 {
						t.Fatalf("with %d bytes: %v", c.summary().Bytes, err)
					}
					return added
				}
			}
		}
		capacity := fill()
		if _, err := q.AddTo(kv.Txn(), 0); !errors.Is(err, jobs.ErrFull) {
			t.Errorf("AddTo returned %v", err)
		}
		if _, err := store.Commit(ctx, early); !errors.As(err, new(*kv.BoundError)) {
			t.Errorf("Commit returned %v", err)
		}

		w := q.Worker(1, func(context.Context, *job) error { return nil })
		done := make(chan error)
		go func() { done <- w.Run(ctx) }()
		c.awaitEmpty()
		if w.Stop(); <-done != nil {
			t.Error("Run failed")
		}

		// Outcomes count until they expire, which needs no worker.
		beside := fill()
		time.Sleep(70 * time.Second)
		if later := fill(); beside == 0 || later == 0 || beside+later != capacity {
			t.Errorf("of %d jobs, %d fit beside the outcomes, and %d more later", capacity, beside, later)
		}
	})
}

// A backlog drains although other keys have filled the quota, and a success that needs room waits.
func TestFullQuota(t *testing.T) {
	var runs atomic.Int64
	setup{nodes: 1, slots: 4, work: func(_ context.Context, _ *kith.Node, j *job) error {
		if runs.Add(1); j.Args == 1 {
			j.Txn.Then(kv.OpSet("result", make([]byte, 100_000)))
		}
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, node := t.Context(), c.Node("alpha")
		large := c.add(1, jobs.Delay(time.Second))
		for range 50 {
			c.add(0, jobs.Delay(time.Second))
		}
		limits, _ := node.Limits(ctx)
		small := limits
		small.StateBytes = 2 << 10
		if err := node.SetLimits(ctx, small); err != nil {
			t.Fatal(err)
		}

		time.Sleep(30 * time.Second)
		if q := c.summary(); q.Running != 1 || q.Waiting+q.Delayed != 0 {
			t.Errorf("the queue is %+v", q)
		}
		if err := errors.Join(node.SetLimits(ctx, limits), c.queue().Wait(ctx, large)); err != nil || runs.Load() != 51 {
			t.Errorf("%d runs of 51 jobs: %v", runs.Load(), err)
		}
	})
}

func TestInvalidInput(t *testing.T) {
	setup{nodes: 1}.run(t, func(t *testing.T, c *cluster) {
		node := c.Node("alpha")
		add := func(name string, o jobs.Options, args string, options ...jobs.Option) error {
			_, err := jobs.New[string](node, name, o).Add(t.Context(), args, options...)
			return err
		}
		work := func(context.Context, *job) error { return nil }

		for want, err := range map[string]error{
			"queue is empty":     add("", jobs.Options{}, ""),
			"slash":              add("a/b", jobs.Options{}, ""),
			"negative":           add("q", jobs.Options{Failures: -1}, ""),
			"ID is empty":        add("q", jobs.Options{}, "", jobs.ID("")),
			"may have 256":       add("q", jobs.Options{}, "", jobs.ID(strings.Repeat("x", 257))),
			"control characters": add("q", jobs.Options{}, "", jobs.ID("a\nb")),
			"at least 1":         add("q", jobs.Options{}, "", jobs.Limit("k", 0)),
			"limit is empty":     add("q", jobs.Options{}, "", jobs.Limit("", 1)),
			"UTF-8":              add("q", jobs.Options{}, "\xff"),
			"value_bytes":        add("q", jobs.Options{}, strings.Repeat("x", 1<<20-100)),
			"slots is -1":        c.queue().Worker(-1, work).Run(t.Context()),
			"function is nil":    c.queue().Worker(1, nil).Run(t.Context()),
		} {
			refused := errors.Is(err, kv.ErrInvalid) || errors.Is(err, kv.ErrTooLarge)
			if !refused || !strings.Contains(err.Error(), want) || kith.OutcomeOf(err) != kith.NotDone {
				t.Errorf("want %q: %v", want, err)
			}
		}
		if page, _ := node.KV().List(t.Context(), "kith/jobs/"); len(page.Entries) > 0 {
			t.Errorf("stored %v", page.Entries)
		}
	})
}

func TestUnknownField(t *testing.T) {
	type old struct{ Name string }
	type current struct{ Name, Region string }
	type future struct{ Name, Color string }
	var ran record[string]

	setup{nodes: 1, program: func(r *replica.Replica) {
		r.Work(jobs.New[current](r.Node(), "q", jobs.Options{}).Worker(1, func(ctx context.Context, j *jobs.Job[current]) error {
			ran.add(fmt.Sprint(j.Args.Region, j.Attempt))
			return sleep(ctx, 4*time.Minute) // the last job waits for more than ten minutes
		}))
		r.Work(jobs.New[old](r.Node(), "q", jobs.Options{}).Worker(4, func(_ context.Context, j *jobs.Job[old]) error {
			ran.add("old")
			return nil
		}))
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, node, began := t.Context(), c.Node("alpha"), time.Now()
		unknown, _ := jobs.New[future](node, "q", jobs.Options{}).Add(ctx, future{"a", "red"})
		time.Sleep(5 * time.Second) // until both workers have seen it
		for range 4 {
			if _, err := jobs.New[current](node, "q", jobs.Options{}).Add(ctx, current{"a", "eu"}); err != nil {
				t.Fatal(err)
			}
		}

		err := c.queue().Wait(ctx, unknown)
		if took := time.Since(began); !errors.Is(err, jobs.ErrSetAside) || !strings.Contains(err.Error(), "Color") || took.Truncate(time.Minute) != 10*time.Minute {
			t.Errorf("after %v: %v", took, err)
		}
		time.Sleep(7 * time.Minute) // the old worker returns jobs, so any of the four can be the last
		if !slices.Equal(ran.list(), slices.Repeat([]string{"eu1"}, 4)) {
			t.Errorf("the runs were %v", ran.list())
		}
	})
}

func TestRememberForever(t *testing.T) {
	setup{nodes: 1, slots: 1, options: jobs.Options{Remember: math.MaxInt64}, work: func(context.Context, *kith.Node, *job) error {
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := c.queue().Wait(ctx, c.add(1, jobs.ID("x"))); err != nil {
			t.Error(err)
		}
	})
}

// Both a repeated ID in one transaction and a key that an operator deletes leave the counter too high.
func TestLeaderCorrectsCounter(t *testing.T) {
	setup{nodes: 1, slots: 1, work: func(context.Context, *kith.Node, *job) error { return nil }}.run(t, func(t *testing.T, c *cluster) {
		time.Sleep(time.Second) // until the queue has a leader
		txn := kv.Txn().Then(kv.OpDelete("kith/jobs/q/job/" + c.add(1, jobs.Delay(time.Hour))))
		for range 2 {
			c.queue().AddTo(txn, 1, jobs.ID("x"))
		}
		if _, err := c.Node("alpha").KV().Commit(t.Context(), txn); err != nil {
			t.Fatal(err)
		}

		time.Sleep(61 * time.Second)
		if counter, _ := c.Node("alpha").KV().Get(t.Context(), "kith/jobs/q/bytes"); string(counter.Value) != "0" {
			t.Errorf("an empty queue counts %s bytes of jobs", counter.Value)
		}
	})
}

func TestIDsMayLookLikeKeys(t *testing.T) {
	ids := []string{"a", "a/", "a/b", "/", "..", "../bytes", "info", "alive", "run/a", "%2F ?#", "ü\U0010ffff", strings.Repeat("/", 256)}
	var ran record[string]
	setup{nodes: 1, slots: 20, work: func(ctx context.Context, _ *kith.Node, j *job) error {
		ran.add(j.ID)
		return sleep(ctx, time.Second)
	}}.run(t, func(t *testing.T, c *cluster) {
		for _, id := range ids {
			c.add(1, jobs.ID(id), jobs.Limit(id, 1))
		}
		for _, id := range ids {
			if err := c.queue().Wait(t.Context(), id); err != nil {
				t.Error(err)
			}
		}
		if got := ran.list(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(ids))) {
			t.Errorf("the runs were %q", got)
		}
	})
}
