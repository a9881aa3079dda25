package late

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Recheck is how often an extended timeout checks whether the delay that extends it still applies.
// So one pause of the process extends a timeout by at most this much.
const Recheck = 500 * time.Millisecond

// Allow returns timeout, extended by the highest scheduling delay of any node for each hop. Prefer
// WithTimeout and AfterFunc, which follow a delay that changes.
func (m *Meter) Allow(timeout time.Duration, hops int) time.Duration {
	return timeout + time.Duration(hops)*max(m.Cluster(), m.highestNotice())
}

// AfterFunc calls f in its own goroutine as soon as the time since this call exceeds the current
// result of Allow. The function stop cancels the call, and reports whether it was in time.
func (m *Meter) AfterFunc(timeout time.Duration, hops int, f func()) (stop func() bool) {
	return afterFunc(timeout, func() time.Duration { return m.Allow(timeout, hops) }, f)
}

// afterFunc calls f once the time that limit returns has passed. That time is at least timeout.
func afterFunc(timeout time.Duration, limit func() time.Duration, f func()) (stop func() bool) {
	var mu sync.Mutex // guards timer and pending
	var timer *time.Timer
	began, pending := time.Now(), true

	stop = func() (stopped bool) {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		stopped, pending = pending, false
		return stopped
	}
	postpone := func(d time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		if pending {
			timer.Reset(d)
		}
	}

	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(timeout, func() {
		if left := limit() - time.Since(began); left > 0 {
			postpone(min(left, Recheck))
		} else if stop() {
			f()
		}
	})
	return stop
}

// WithTimeout is [context.WithTimeout] with the timing of AfterFunc. The new context reports the
// Deadline of ctx, because its own deadline is not known in advance.
func (m *Meter) WithTimeout(ctx context.Context, timeout time.Duration, hops int) (context.Context, context.CancelFunc) {
	return m.WithTimeoutCause(ctx, timeout, hops, context.DeadlineExceeded)
}

// WithTimeoutCause is WithTimeout with a custom cause for the time-out.
func (m *Meter) WithTimeoutCause(ctx context.Context, timeout time.Duration, hops int, cause error) (context.Context, context.CancelFunc) {
	if m == nil {
		return context.WithTimeoutCause(ctx, timeout, cause)
	}

	return withTimeout(ctx, timeout, func() time.Duration { return m.Allow(timeout, hops) }, cause)
}

func withTimeout(ctx context.Context, timeout time.Duration, limit func() time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	child, release := context.WithCancel(ctx)
	stop := afterFunc(timeout, limit, func() { end(cause) })
	return &timeoutContext{ctx, child.Done(), cause}, func() {
		stop()
		end(nil)
		release()
	}
}

// timeoutContext turns a cancellation with a given cause into context.DeadlineExceeded.
type timeoutContext struct {
	context.Context
	// done is not the channel of Context. Otherwise derived contexts would bypass Err.
	done  <-chan struct{}
	cause error
}

func (c *timeoutContext) Done() <-chan struct{} { return c.done }

func (c *timeoutContext) Err() error {
	err := c.Context.Err()
	if err != nil && errors.Is(context.Cause(c.Context), c.cause) {
		return context.DeadlineExceeded
	}
	return err
}
