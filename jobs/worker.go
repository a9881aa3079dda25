package jobs

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/phrase"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/kv"
)

// Worker runs the jobs of a queue on one node, and takes part in leading the queue. [Queue.Worker]
// and [Queue.Offer] return one. Its methods are safe for concurrent use, and only Run blocks.
//
// While its node drains, a worker finishes its jobs, and takes new ones only if the queue has no other
// worker.
type Worker struct {
	queue    *queue
	call     func(context.Context, *run) error
	argsType string
	invalid  error
	// offer begins to serve workers outside the cluster. It is nil for a worker with a function.
	offer func() (withdraw func(), err error)

	slots    atomic.Int64
	started  atomic.Bool
	stopping context.Context
	stop     context.CancelFunc
	changed  chan struct{} // the slots or the functions have changed; capacity 1

	functions sync.WaitGroup
	held      atomic.Int64 // the number of jobs that are assigned to the worker
	// abandoned counts the functions of earlier sessions that have not returned. Each occupies a slot.
	abandoned atomic.Int64
}

func newWorker(q *queue, slots int) *Worker {
	w := &Worker{queue: q, changed: make(chan struct{}, 1)}
	if slots < 0 {
		w.invalid = fmt.Errorf("the number of slots is %d", slots)
	}
	w.slots.Store(int64(slots))
	w.stopping, w.stop = context.WithCancel(context.Background())
	return w
}

// Queue returns the name of the worker's queue.
func (w *Worker) Queue() string { return w.queue.Name() }

// SetSlots changes how many jobs the worker runs at a time. It interrupts no job. With 0 or less, the
// worker takes no jobs. It has no effect on the result of [Queue.Offer].
func (w *Worker) SetSlots(n int) {
	w.slots.Store(int64(max(n, 0)))
	wakeup.Signal(w.changed)
}

// Stop makes the worker take no more jobs. Run returns when the running jobs have finished. Package
// replica and the node's Leave call Stop themselves.
func (w *Worker) Stop() { w.stop() }

// Run runs jobs until the worker has stopped, and then returns nil. It outlasts the loss of a session
// or of the majority. Call it once.
//
// If ctx or the node ends, the contexts of the running jobs end, and Run returns the cause when their
// functions have returned. Jobs that fail after the end of ctx run again elsewhere, and that counts as
// no failure. Run returns kv.ErrInvalid at once if the queue or the worker is invalid.
func (w *Worker) Run(ctx context.Context) error {
	q := w.queue
	if err := w.check(); err != nil {
		return outcome.With("work on queue", q.Name(), err, outcome.NotDone)
	}

	defer w.functions.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(q.node.Context(), func() { cancel(context.Cause(q.node.Context())) })()
	defer context.AfterFunc(ctx, w.Stop)()

	// A worker that stops hands the queue over at once.
	var leading sync.WaitGroup
	defer leading.Wait()
	defer w.Stop()
	defer q.node.Duties().DelayStop(w.Stop)()
	defer q.node.Duties().Drain.AddWork(w.workInDrain)()
	leading.Go(func() {
		elected := q.node.Group(string(q.Keys) + "leader")
		q.repeat(w.stopping, "cannot lead a queue", func() error { return elected.Lead(w.stopping, 1, q.lead, uniqueName(q.node)) })
	})

	if w.offer != nil {
		withdraw, err := w.offer()
		if err != nil {
			return outcome.With("offer queue", q.Name(), err, outcome.NotDone)
		}
		<-w.stopping.Done()
		withdraw()
	}
	q.repeat(w.stopping, "cannot take jobs", func() error { return w.work(ctx) })
	return context.Cause(ctx)
}

// workInDrain names the jobs that a drain waits for. It waits for none while new ones keep coming.
func (w *Worker) workInDrain(d kithtype.Drain) []string {
	q, held := w.queue, int(w.held.Load())
	if held == 0 {
		return nil
	}

	drain, relieved := &q.node.Duties().Drain, false
	_ = q.node.Sys().View(func(m *state.Machine) {
		for other := range q.Workers(m) {
			relieved = relieved || other.Alive && other.Takes() && !drain.Avoids(other.Node)
		}
	})
	if !d.Leaves() && !(relieved && drain.Avoids(q.node.Name())) {
		return nil
	}
	return []string{fmt.Sprintf("%s of the queue %q", phrase.Count(held, "job"), q.Name())}
}

func (w *Worker) check() error {
	switch {
	case w.invalid != nil:
		return fmt.Errorf("%w: %w", kv.ErrInvalid, w.invalid)
	case w.started.Swap(true):
		return fmt.Errorf("%w: the worker was already started", kv.ErrInvalid)
	}
	return w.queue.Err
}

// repeat calls fn until ctx ends, with a pause after each call. It logs an error when it is new.
func (q *queue) repeat(ctx context.Context, message string, fn func() error) {
	backoff, last := retry.Backoff{Min: 50 * time.Millisecond, Max: 2 * time.Second}, ""
	for ; ctx.Err() == nil; backoff.Sleep(ctx) {
		began := time.Now()
		err := fn()
		if time.Since(began) > backoff.Max {
			backoff.Reset()
		}

		routine := errors.Is(err, outcome.ErrClosed) || errors.Is(err, outcome.ErrSessionEnded)
		if err != nil && ctx.Err() == nil && !routine && err.Error() != last {
			last = err.Error()
			q.log.Warn(message, "error", err)
		}
	}
}
