package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
)

const (
	bulkKeys   = 128
	listedKeys = 1000

	// Of callers that retry.
	attempts       = 3
	attemptTimeout = time.Second
	attemptPause   = 100 * time.Millisecond
)

// operation is what the callers of a load do.
type operation string

const (
	opPut   operation = "put"
	opRetry operation = "retry" // a put in several attempts
	opLock  operation = "lock"
	opList  operation = "list"
)

// load is a job: Callers that make no pause, or callers that arrive at Rate.
type load struct {
	harness.Loop
	Op    operation
	Node  int
	Bytes int     // of a value
	Rate  float64 // per second
}

// ProfileName implements [harness.Profiled].
func (l *load) ProfileName() string { return fmt.Sprint(l.Op, "-", l.Bytes, "-", l.Callers) }

// Run returns a *harness.Sample.
func (l *load) Run(ctx context.Context, sys system) (any, error) {
	c, err := sys.connect(ctx, l.Node)
	if err != nil {
		return nil, err
	}
	defer c.close()

	do, err := l.prepare(ctx, c)
	if err != nil {
		return nil, err
	}
	if l.Rate > 0 {
		return l.arrive(ctx, do), nil
	}
	return l.Loop.Run(ctx, func(int) func(context.Context) error { return do })
}

// prepare returns the operation of one caller.
func (l *load) prepare(ctx context.Context, c conn) (func(context.Context) error, error) {
	var count atomic.Int64
	value := make([]byte, l.Bytes)
	rand.Read(value)
	put := func(ctx context.Context) error {
		return c.put(ctx, fmt.Sprint(l.Bytes, "/", count.Add(1)%bulkKeys), value)
	}

	switch l.Op {
	case opRetry:
		return func(ctx context.Context) error { return withRetries(ctx, put) }, nil
	case opLock:
		return func(ctx context.Context) error { return c.lock(ctx, fmt.Sprint("lock/", count.Add(1))) }, nil
	case opList:
		text := bytes.Repeat([]byte("v"), l.Bytes)
		err := harness.Parallel(64, listedKeys, func(_, i int) error { return c.put(ctx, fmt.Sprint("listed/", i), text) })
		return func(ctx context.Context) error { return c.list(ctx, "listed/") }, err
	}
	return put, nil
}

func withRetries(ctx context.Context, do func(context.Context) error) (err error) {
	for range attempts {
		attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
		err = do(attempt)
		cancel()
		if err == nil || !wakeup.Sleep(ctx, retry.Jitter(attemptPause)) {
			break
		}
	}
	return err
}

// arrive starts callers on schedule, and measures from the time at which each was due. For goodput,
// those count that succeed within the window. For locks, so do all that finish after it.
func (l *load) arrive(ctx context.Context, do func(context.Context) error) *harness.Sample {
	end := l.StartAt.Add(l.Window)
	limit := end
	if l.Op == opLock {
		limit = end.Add(harness.DrainTimeout)
	}
	ctx, cancel := context.WithDeadline(ctx, limit)
	defer cancel()

	s := &harness.Sample{Elapsed: l.Window}
	var mu sync.Mutex // guards s
	var callers sync.WaitGroup
	for next := time.Now(); next.Before(end); next = next.Add(time.Duration(float64(time.Second) / l.Rate)) {
		due := next
		time.Sleep(time.Until(due))
		callers.Go(func() {
			err := do(ctx)
			now := time.Now()

			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				s.Failed, s.Error = s.Failed+1, err.Error()
			} else if now.After(l.StartAt) {
				s.Latency.Add(now.Sub(due), 1)
			}
		})
	}

	callers.Wait()
	return s
}
