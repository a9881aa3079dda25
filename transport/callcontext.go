package transport

import (
	"context"
	"sync"
	"time"
)

// callContext is the context of a handler. It creates a standard context, with its timer,
// only when that is needed: most handlers look at neither Done nor Value.
type callContext struct {
	parent   context.Context // ends when the messenger closes
	deadline time.Time       // zero: none

	mu        sync.Mutex
	err       error           // result of Err while inner is nil
	inner     context.Context // nil until it is needed
	cancel    context.CancelFunc
	abandoned *time.Time    // see abandon; a pointer keeps calls small
	ended     chan struct{} // see doneWithoutTimer; nil unless it is awaited
}

// Deadline implements context.Context.
func (c *callContext) Deadline() (time.Time, bool) { return c.deadline, !c.deadline.IsZero() }

// Value implements context.Context. Package context looks up a private key when it derives a
// context. If it finds the inner context under that key, it needs no goroutine for each derived
// context.
func (c *callContext) Value(key any) any { return c.standard().Value(key) }

// Done implements context.Context.
func (c *callContext) Done() <-chan struct{} { return c.standard().Done() }

// doneWithoutTimer is Done for a context whose owner calls expire at the deadline, and end before the
// parent ends. It saves the timer and the entry in the parent.
func (c *callContext) doneWithoutTimer() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.inner != nil || c.err != nil {
		return c.standardLocked().Done()
	}
	if c.ended == nil {
		c.ended = make(chan struct{})
	}
	return c.ended
}

// expire ends the wait for doneWithoutTimer, after the deadline has passed.
func (c *callContext) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.standardLocked() // ends at once
	c.wakeLocked()
}

func (c *callContext) wakeLocked() {
	if c.ended != nil {
		close(c.ended)
		c.ended = nil
	}
}

// Err implements context.Context.
func (c *callContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner != nil {
		return c.inner.Err()
	}
	if c.err == nil && !c.deadline.IsZero() && time.Until(c.deadline) <= 0 { // reads one clock, and Now two
		c.err = context.DeadlineExceeded
	}
	if c.err == nil {
		c.err = c.parent.Err()
	}
	return c.err
}

func (c *callContext) standard() context.Context {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.standardLocked()
}

func (c *callContext) standardLocked() context.Context {
	if c.inner == nil {
		if c.deadline.IsZero() || c.err == context.Canceled {
			c.inner, c.cancel = context.WithCancel(c.parent)
		} else {
			c.inner, c.cancel = context.WithDeadline(c.parent, c.deadline)
		}
		if c.err == context.Canceled {
			c.cancel()
		}
	}
	return c.inner
}

// abandon is like end, but also records when the caller gave up.
func (c *callContext) abandon() {
	c.mu.Lock()
	c.abandoned = new(time.Now())
	c.mu.Unlock()
	c.end()
}

// endedAt returns when the deadline passed or abandon was called, and zero if neither has happened.
func (c *callContext) endedAt() time.Time {
	if c.Err() == context.DeadlineExceeded {
		return c.deadline
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.abandoned == nil {
		return time.Time{}
	}
	return *c.abandoned
}

// end cancels the context.
func (c *callContext) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.inner != nil {
		c.cancel()
	} else if c.err == nil {
		c.err = context.Canceled
	}
	c.wakeLocked()
}
