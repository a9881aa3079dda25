package jobs_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/jobs"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

func TestRollingRestartRepeatsNoJob(t *testing.T) {
	long.Test(t)
	var runs, interrupted atomic.Int64
	setup{nodes: 3, slots: 2, work: func(ctx context.Context, _ *kith.Node, j *job) error {
		runs.Add(1)
		err := sleep(ctx, []time.Duration{0, 10 * time.Millisecond, time.Second, 9 * time.Second}[j.Args%4])
		if err != nil {
			interrupted.Add(1)
		}
		return err
	}}.run(t, func(t *testing.T, c *cluster) {
		for i := range 150 {
			c.add(i)
		}
		for _, name := range kithtest.Names(3) {
			c.Leave(name)
			c.Restart(name).Ready(t.Context())
			time.Sleep(time.Second)
		}
		if c.summary().Waiting == 0 {
			t.Error("the restart was not under load")
		}
		c.awaitEmpty()
		if runs.Load() != 150 || interrupted.Load() != 0 {
			t.Errorf("%d runs of 150 jobs, %d interrupted", runs.Load(), interrupted.Load())
		}
	})
}

func TestStopCountsAgainstNoJob(t *testing.T) {
	var attempts record[int]
	setup{nodes: 3, slots: 1, work: func(ctx context.Context, _ *kith.Node, j *job) error {
		attempts.add(j.Attempt)
		return sleep(ctx, time.Hour)
	}}.run(t, func(t *testing.T, c *cluster) {
		id := c.add(0)
		for range 3 {
			name := c.awaitState(id, kithtype.JobRunning).Worker
			c.Leave(name)
			time.Sleep(time.Second)
			if j := c.get(id); j.State != kithtype.JobRunning || j.Worker == name {
				t.Errorf("a second after the stop of %s: %+v", name, j)
			}
			c.Restart(name).Ready(t.Context())
		}
		if got := attempts.list(); !slices.Equal(got, []int{1, 1, 1, 1}) {
			t.Errorf("the attempts were %v", got)
		}
		c.queue().Cancel(t.Context(), id)
	})
}

func TestSetSlotsAndEndOfContext(t *testing.T) {
	setup{nodes: 1}.run(t, func(t *testing.T, c *cluster) {
		var running gauge
		w := c.queue().Worker(1, func(ctx context.Context, _ *job) error {
			defer running.enter()()
			return sleep(ctx, time.Second)
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- w.Run(ctx) }()
		for i := range 60 {
			c.add(i, jobs.ID(fmt.Sprint(i)))
		}

		for _, slots := range []int{1, 5, 0, 2} {
			w.SetSlots(slots)
			time.Sleep(1500 * time.Millisecond)
			running.takeMost()
			time.Sleep(2 * time.Second)
			if most := running.takeMost(); most != slots {
				t.Errorf("%d jobs ran in %d slots", most, slots)
			}
		}

		if cancel(); !errors.Is(<-done, context.Canceled) {
			t.Error("Run did not return the cause")
		}
		if q := c.summary(); q.Running+q.Delayed+q.Workers != 0 {
			t.Errorf("the worker has left %+v", q)
		}
	})
}

func TestStuckFunctionBlocksOnlyItsSlot(t *testing.T) {
	var released atomic.Bool
	setup{nodes: 3, slots: 2, work: func(_ context.Context, _ *kith.Node, j *job) error {
		for j.Attempt == 1 && !released.Load() {
			time.Sleep(time.Second)
		}
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		id := c.add(1)
		name := c.awaitState(id, kithtype.JobRunning).Worker
		c.Partition([]string{name})
		time.Sleep(30 * time.Second)
		c.Heal()

		c.Await("the other slot", func() bool { q := c.summary(); return q.Workers == 3 && q.Slots == 5 })
		if problems := fmt.Sprint(c.Node(name).Status().Findings); !strings.Contains(problems, `a job of queue "q"`) {
			t.Errorf("the findings are %s", problems)
		}
		if err := c.queue().Wait(t.Context(), id); err != nil {
			t.Error(err)
		}
		released.Store(true)
		c.Await("all slots", func() bool { return c.summary().Slots == 6 })
	})
}

// addBacklog adds jobs that become due in a second. count is a multiple of 40.
func (c *cluster) addBacklog(count int) {
	for i := 0; i < count; i += 40 {
		txn := kv.Txn()
		for j := range 40 {
			c.queue().AddTo(txn, i+j, jobs.Delay(time.Second))
		}
		if _, err := c.Node("alpha").KV().Commit(c.t.Context(), txn); err != nil {
			c.t.Fatal(err)
		}
	}
}

// The two commits between jobs take longer than a job. Six slots need two seconds if they never wait.
func TestSlotsDoNotWaitBetweenShortJobs(t *testing.T) {
	long.Test(t)
	const count = 1200
	var runs atomic.Int64
	setup{nodes: 3, slots: 2, work: func(ctx context.Context, _ *kith.Node, _ *job) error {
		runs.Add(1)
		return sleep(ctx, 10*time.Millisecond)
	}}.run(t, func(t *testing.T, c *cluster) {
		c.addBacklog(count)
		c.Network().SetDefault(memnet.Conditions{Delay: 2 * time.Millisecond})

		time.Sleep(4 * time.Second)
		if n := runs.Load(); n != count {
			t.Errorf("%d of %d jobs have started", n, count)
		}
	})
}

func TestShortJobsShareTransactions(t *testing.T) {
	const count = 1000
	var order record[int]
	setup{nodes: 3, slots: 1, options: jobs.Options{Remember: time.Second}, work: func(ctx context.Context, _ *kith.Node, j *job) error {
		if order.add(j.Args); j.Args == count/2 {
			return sleep(ctx, 5*time.Second)
		}
		return nil
	}}.run(t, func(t *testing.T, c *cluster) {
		c.addBacklog(count)
		before := c.revision()
		time.Sleep(3 * time.Second)
		if q := c.summary(); q.Running != 1 || q.Waiting != 0 || len(order.list()) != count {
			t.Errorf("%d runs; jobs wait behind a long one: %+v", len(order.list()), q)
		}
		if txns := c.revision() - before; txns > count/2 {
			t.Errorf("%d transactions for %d jobs", txns, count)
		}

		c.awaitEmpty()
		time.Sleep(5 * time.Second) // until the outcomes have expired
		before = c.revision()
		time.Sleep(30 * time.Second)
		if changes := c.revision() - before; changes != 0 {
			t.Errorf("an idle queue has made %d changes", changes)
		}
	})
}
