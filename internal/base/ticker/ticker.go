// Package ticker runs frequent periodic work at little cost to an idle process.
//
// A Go timer wakes such a process several times: the poller sleeps in whole milliseconds, the
// runtime's monitor polls until the timer has run, and a second thread looks for work. A kernel
// timer wakes one thread once, as a packet does.
package ticker

import (
	"context"
	"os"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Run calls tick in each interval, which must be positive, and blocks until ctx ends. As with a
// [time.Ticker], the next call follows a slow call at once, and further missed ticks are dropped.
//
// On Linux it uses a file descriptor. If none is available, and in virtual time, it uses Go's
// timers.
func Run(ctx context.Context, interval time.Duration, tick func()) {
	timer := NewTimer(ctx)
	defer timer.Close()

	for next := time.Now().Add(interval); timer.SleepUntil(next); {
		next = next.Add(time.Since(next).Truncate(interval) + interval)
		tick()
	}
}

// Shared returns the time until the next tick of a schedule that the whole process shares. interval
// must be positive. Goroutines that sleep for that time wake the process together, while other
// processes wake at other moments. In virtual time, where the nodes share a process, Shared returns
// interval.
func Shared(interval time.Duration) time.Duration {
	if wakeup.InVirtualTime() {
		return interval
	}
	now := time.Now().Add(time.Duration(os.Getpid()) * time.Millisecond)
	return interval - now.Sub(now.Truncate(interval))
}

// Timer sleeps with a kernel timer if one is available, which is also more punctual than a Go
// timer. It is not safe for concurrent use.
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

// UsesPoller reports whether sleeps end through the network poller. In a busy process, the sleeper
// then waits behind all runnable goroutines, like a goroutine that waits for a packet.
func (t Timer) UsesPoller() bool { return t.kernel != nil }

// Close releases the timer.
func (t Timer) Close() {
	if t.kernel != nil {
		t.kernel.close()
	}
}
