package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// This file has the requests to the child processes.

// fill adds a backlog.
type fill struct {
	Count  int
	Writes bool
}

// Run implements [harness.Job].
func (f *fill) Run(ctx context.Context, q queue) (any, error) {
	all := make([]args, f.Count)
	for i := range all {
		all[i] = args{i, f.Writes, padding}
	}
	if r, ok := q.(riverQueue); ok {
		return nil, r.addAll(ctx, all)
	}
	return nil, harness.Parallel(mostSlots, len(all), func(_, i int) error { return q.add(ctx, all[i]) })
}

// warmupJobs are the first jobs of a backlog, which are not measured.
const warmupJobs = 50

// workOff runs the backlog of a fill. It fails unless each job runs once.
type workOff struct {
	Count, Slots int
	Sleep        time.Duration
}

// workedOff is the result of a workOff.
type workedOff struct {
	Elapsed      time.Duration // without the warm-up
	Transactions uint64        // with it
}

// ProfileName implements [harness.Profiled].
func (w *workOff) ProfileName() string { return fmt.Sprintf("work-%d-%v", w.Slots, w.Sleep) }

// Run implements [harness.Job].
func (w *workOff) Run(ctx context.Context, q queue) (any, error) {
	before, err := transactions(q)
	if err != nil {
		return nil, err
	}

	var began time.Time
	var started, ended atomic.Int64
	runs, last := make([]atomic.Int32, w.Count), make(chan struct{})
	stop, err := q.work(ctx, w.Slots, func(a args) {
		if started.Add(1) == warmupJobs+1 {
			began = time.Now()
		}
		runs[a.N].Add(1)
		time.Sleep(w.Sleep)
		if ended.Add(1) == int64(w.Count) {
			close(last)
		}
	})
	if err != nil {
		return nil, err
	}

	// The stop makes river store its last ends at once, and not at its next tick.
	<-last
	stopped := make(chan error, 1)
	go func() { stopped <- stop() }()
	err = awaitEmpty(ctx, q)
	elapsed := time.Since(began)
	after, failed := transactions(q)
	if err := errors.Join(err, failed, <-stopped); err != nil {
		return nil, err
	}

	for i := range runs {
		if n := runs[i].Load(); n != 1 {
			return nil, fmt.Errorf("job %d ran %d times", i, n)
		}
	}
	return workedOff{elapsed, after - before}, nil
}

func awaitEmpty(ctx context.Context, q queue) error {
	for ; ; time.Sleep(harness.PollInterval) {
		if empty, err := q.isEmpty(ctx); empty || err != nil {
			return err
		}
	}
}

// adds measures the rate of new jobs, and leaves them in the queue.
type adds struct{ harness.Loop }

// ProfileName implements [harness.Profiled].
func (*adds) ProfileName() string { return "adds" }

// Run implements [harness.Job].
func (a *adds) Run(ctx context.Context, q queue) (any, error) {
	return a.Loop.Run(ctx, func(int) func(context.Context) error {
		return func(ctx context.Context) error { return q.add(ctx, args{Padding: padding}) }
	})
}

// delay measures the time from Add to the start of a job.
type delay struct {
	harness.Arrivals
	Slots int
}

// Run implements [harness.Job].
func (d *delay) Run(ctx context.Context, q queue) (any, error) {
	var waiting sync.Map // of chan struct{}, by args.N
	stop, err := q.work(ctx, d.Slots, func(a args) {
		if started, ok := waiting.LoadAndDelete(a.N); ok {
			close(started.(chan struct{}))
		}
	})
	if err != nil {
		return nil, err
	}

	// A job can start before Add returns.
	var adding sync.WaitGroup
	run := func(parent context.Context, i int) error {
		started, failed := make(chan struct{}), make(chan error, 1)
		waiting.Store(i, started)
		adding.Go(func() {
			if err := q.add(ctx, args{N: i, Padding: padding}); err != nil {
				failed <- err
			}
		})
		select {
		case <-started:
			return nil
		case err := <-failed:
			return err
		case <-parent.Done():
			return parent.Err()
		}
	}

	if err := run(ctx, -1); err != nil { // the worker is ready now
		return nil, err
	}
	sample, err := d.Arrivals.Run(ctx, run)
	adding.Wait()
	return sample, errors.Join(err, stop(), awaitEmpty(ctx, q))
}

// starts has the time at which the worker of standBy has started a job.
var starts = make(chan time.Time, 1)

// standBy starts a worker whose jobs never end. It runs until its process is killed.
type standBy struct{}

// Run implements [harness.Job].
func (*standBy) Run(ctx context.Context, q queue) (any, error) {
	_, err := q.work(ctx, 1, func(args) {
		starts <- time.Now()
		select {}
	})
	return nil, err
}

// started waits until the worker of standBy has started a job, and returns when that was.
type started struct{}

// Run implements [harness.Job].
func (*started) Run(context.Context, queue) (any, error) { return <-starts, nil }
