package autobackup

import (
	"context"
	"fmt"
	"time"
)

// closeLimit is how long work on the disk may continue after its context has ended.
const closeLimit = 2 * time.Second

// diskWorker runs work on a directory that may hang, as a network file system does. It is not safe
// for concurrent use.
type diskWorker struct {
	dir  string
	busy chan struct{} // closed when the last work has returned; nil before the first
}

// do calls work, with a context that ends with ctx or after limit. If work does not return then, do
// abandons it: a system call cannot be interrupted. Further calls fail until it has returned, so a
// directory that hangs costs one goroutine.
func (w *diskWorker) do(ctx context.Context, limit time.Duration, work func(context.Context) error) error {
	hangs := fmt.Errorf("%s does not answer", w.dir)
	if w.busy != nil && !closedWithin(w.busy, closeLimit) {
		return hangs
	}

	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("not complete after %v", limit))
	defer cancel()

	var err error
	done := make(chan struct{})
	w.busy = done
	go func() {
		defer close(done)
		err = work(ctx)
	}()

	select {
	case <-done:
	case <-ctx.Done():
		if !closedWithin(done, closeLimit) {
			return hangs
		}
	}
	return err
}

func closedWithin(c <-chan struct{}, limit time.Duration) bool {
	select {
	case <-c:
		return true
	case <-time.After(limit):
		return false
	}
}
