// Package ticker runs frequent periodic work at little cost to an idle process.
//
// A timer of Go wakes such a process several times: the poller sleeps in whole milliseconds, the
// runtime's monitor polls until the timer has run, and a second thread looks for work. A timer of
// the kernel wakes one thread once, as a packet does.
package ticker

import (
	"context"
	"os"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Run calls tick in each interval, which must be positive, and blocks until ctx ends. As with a
// [time.Ticker], one call follows a slow one at once, and further missed ones are dropped.
//
// On Linux it uses a file descriptor. Without one, and in virtual time, it uses Go's timers.
func Run(ctx context.Context, interval time.Duration, tick func()) {
	timer := NewTimer(ctx)
	defer timer.Close()

	for next := time.Now().Add(interval); timer.SleepUntil(next); {
		next = next.Add(time.Since(next).Truncate(interval) + interval)
		tick()
	}
}

// Shared returns the time until the next instant of a series that the whole process shares. interval
// must be positive. Goroutines that sleep so long wake the process together, and other processes have
// another phase. In virtual time, where the nodes share a process, it returns the interval.
func Shared(interval time.Duration) time.Duration {
	if wakeup.InVirtualTime() {
		return interval
	}
	now := time.Now().Add(time.Duration(os.Getpid()) * time.Millisecond)
	return interval - now.Sub(now.Truncate(interval))
}

// Timer sleeps with a timer of the kernel where there is one, which is also more punctual than Go's.
// It is not safe for concurrent use.
type Timer struct {
	ctx    context.Context
	kernel *kernelTimer // nil if there is none
}

// NewTimer returns a timer whose sleeps end with ctx. Close it.
func NewTimer(ctx context.Context) Timer {
	if wakeup.InVirtualTime() {
		return Timer{ctx: ctx}
	}
	return Timer{ctx, newKernelTimer(ctx)}
}

// SleepUntil blocks until that time. It returns false as soon as the context ends.
func (t Timer) SleepUntil(at time.Time) bool {
	if t.kernel == nil || t.kernel.sleepUntil(at) != nil {
		wakeup.Sleep(t.ctx, time.Until(at))
	}
	return t.ctx.Err() == nil
}

// UsesPoller reports whether a sleep ends as the wait for a packet does: in a busy process, behind
// all runnable goroutines.
func (t Timer) UsesPoller() bool { return t.kernel != nil }

// Close releases the timer.
func (t Timer) Close() {
	if t.kernel != nil {
		t.kernel.close()
	}
}
