package wakeup

import (
	"context"
	"sync"
)

// Once runs a function that blocks, one time. Other callers wait on a channel, not on a mutex as with
// sync.Once. So they can give up, and the virtual time of tests goes on. The zero value is ready to use.
type Once struct {
	begin sync.Once
	done  chan struct{} // closed when the function has returned
}

// Do runs fn in the first call. Later calls block until fn has returned or their ctx ends. Do reports
// whether fn has returned.
func (o *Once) Do(ctx context.Context, fn func()) bool {
	first := false
	o.begin.Do(func() { first, o.done = true, make(chan struct{}) })
	if first {
		defer close(o.done)
		fn()
		return true
	}

	select {
	case <-o.done:
	case <-ctx.Done():
	}
	select {
	case <-o.done:
		return true
	default:
		return false
	}
}
