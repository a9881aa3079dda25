package late

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// RunQueue is where the goroutines of a simulated machine wait for a processor. The zero value has
// no delay. It is safe for concurrent use.
type RunQueue struct {
	delay atomic.Int64

	mu       sync.Mutex
	released chan struct{} // closed to end the waits in progress; nil until there is one
}

// SetDelay sets the time that later calls of Wait take. 0 or less also ends the waits in progress.
func (q *RunQueue) SetDelay(delay time.Duration) {
	q.delay.Store(int64(max(delay, 0)))
	if delay <= 0 {
		q.Release()
	}
}

// Delay returns the time that Wait takes.
func (q *RunQueue) Delay() time.Duration { return time.Duration(q.delay.Load()) }

// Release ends the waits in progress.
func (q *RunQueue) Release() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.released != nil {
		close(q.released)
		q.released = nil
	}
}

// Wait blocks for one delay, or until ctx ends.
func (q *RunQueue) Wait(ctx context.Context) {
	if q.Delay() == 0 {
		return
	}

	q.mu.Lock()
	if q.released == nil {
		q.released = make(chan struct{})
	}
	released := q.released
	q.mu.Unlock()

	select {
	case <-time.After(q.Delay()):
	case <-released:
	case <-ctx.Done():
	}
}
