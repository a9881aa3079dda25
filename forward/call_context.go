package forward

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/leasectx"
)

// callContext is the context of a request. It creates a standard context only when that is needed:
// most short handlers never wait on their context.
type callContext struct {
	calls  context.Context // the server's context, which is the parent
	client context.Context // only its end matters

	once sync.Once
	ctx  context.Context

	mu    sync.Mutex // guards the fields below
	cause error
	stop  context.CancelCauseFunc // of ctx
}

func (c *callContext) Deadline() (time.Time, bool) { return c.calls.Deadline() }
func (c *callContext) Done() <-chan struct{}       { return c.standard().Done() }
func (c *callContext) Err() error                  { return c.standard().Err() }
func (c *callContext) String() string              { return "forward.RequestContext" }

func (c *callContext) Value(key any) any {
	value := c.calls.Value(key)
	if _, ok := value.(context.Context); ok { // package context is looking for the nearest cancelable parent
		return c.standard().Value(key)
	}
	return value
}

func (c *callContext) standard() context.Context {
	c.once.Do(func() {
		ctx, cancel := leasectx.WithCancelCause(c.calls)
		forget := context.AfterFunc(c.client, func() { cancel(context.Cause(c.client)) })

		c.mu.Lock()
		c.ctx, c.stop = ctx, func(cause error) { forget(); cancel(cause) }
		cause := c.cause
		c.mu.Unlock()

		if cause = cmp.Or(cause, context.Cause(c.client)); cause != nil {
			c.stop(cause)
		}
	})
	return c.ctx
}

func (c *callContext) cancel(cause error) {
	c.mu.Lock()
	c.cause = cmp.Or(c.cause, cause, context.Canceled)
	cause, stop := c.cause, c.stop
	c.mu.Unlock()

	if stop != nil {
		stop(cause)
	}
}
