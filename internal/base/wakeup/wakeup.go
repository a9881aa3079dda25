// Package wakeup has ways to wait that the end of a context interrupts, and a signal that wakes a
// loop.
package wakeup

import (
	"context"
	"time"
)

// Sleep waits for d, and reports whether that has passed. It returns false as soon as ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Signal sends to c, a channel of capacity 1, unless it has a signal already. It does not block.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// IsClosed reports whether c is closed. Nothing may ever be sent on c. It does not block.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// InVirtualTime reports whether the caller runs in a bubble of testing/synctest, whose clock does
// not follow the system's. There time.Now has no monotonic reading for Round to strip.
func InVirtualTime() bool {
	now := time.Now()
	return now == now.Round(0)
}
