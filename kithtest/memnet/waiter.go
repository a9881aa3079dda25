package memnet

import (
	"context"
	"sync"
	"time"
)

// waiter is where calls on one side of a socket wait, with that side's deadline. All methods but
// wake need the network's mutex.
type waiter struct {
	cond     sync.Cond // L is the network's mutex
	deadline time.Time
	timer    *time.Timer // set to the deadline while a call waits

	open   context.Context // see untilClosed; nil until it is needed
	cancel context.CancelFunc
}

func (w *waiter) init(mu *sync.Mutex) { w.cond.L = mu }

// expired reports whether the deadline has passed.
func (w *waiter) expired() bool {
	return !w.deadline.IsZero() && !time.Now().Before(w.deadline)
}

// wait releases the mutex until something may have changed. The caller checks in a loop.
func (w *waiter) wait() {
	if !w.deadline.IsZero() {
		if timeout := time.Until(w.deadline); w.timer == nil {
			w.timer = time.AfterFunc(timeout, w.wake)
		} else {
			w.timer.Reset(timeout)
		}
	}
	w.cond.Wait()
}

// wake runs when the deadline passes.
func (w *waiter) wake() {
	w.cond.L.Lock()
	defer w.cond.L.Unlock()
	w.cond.Broadcast()
}

func (w *waiter) setDeadline(t time.Time) {
	w.deadline = t
	w.cond.Broadcast()
}

// untilClosed returns a context that ends at the next call of close.
func (w *waiter) untilClosed() context.Context {
	if w.open == nil {
		w.open, w.cancel = context.WithCancel(context.Background())
	}
	return w.open
}

// close wakes all waiting calls and stops the timer.
func (w *waiter) close() {
	if w.timer != nil {
		w.timer.Stop()
	}
	if w.open != nil {
		w.cancel()
	}
	w.cond.Broadcast()
}
