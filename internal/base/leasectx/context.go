// Package leasectx provides contexts that check the clock of their lease in every call of Err or
// Done.
//
// A timer alone ends a context too late: its goroutine can wait seconds for a CPU in a busy
// process, and races with the holder's goroutines after a pause (docs/design/safety.md, S11). Here
// the goroutine that calls Err or Done ends the context itself. Owners still need a timer for
// goroutines that are already waiting on Done.
//
// Each context wraps a standard context, so package context ends its children in the same call, and
// starts no goroutine for them.
package leasectx

import "context"

// New returns ctx with the methods Err and Done wrapped: they first call expire, unless ctx has
// ended.
//
// If the lease has run out, expire must cancel ctx or an ancestor, even if another goroutine has
// begun to do so: only a call of cancel waits until all children have ended. expire runs
// concurrently and under the mutexes of any caller. It must not call Err or Done of the returned
// context.
func New(ctx context.Context, expire func()) context.Context {
	return &leaseContext{ctx, expire}
}

// Inherit makes a child of a context from [New] check the same clock. It returns other contexts
// unchanged.
func Inherit(child context.Context) context.Context {
	if ancestor, ok := child.Value(ancestorKey{}).(*leaseContext); ok {
		return New(child, ancestor.expire)
	}
	return child
}

// IsDerived reports whether ctx is derived from a context of [New].
func IsDerived(ctx context.Context) bool { return ctx.Value(ancestorKey{}) != nil }

// WithCancel is context.WithCancel followed by [Inherit].
func WithCancel(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	return Inherit(ctx), cancel
}

// WithCancelCause is context.WithCancelCause followed by [Inherit].
func WithCancelCause(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	return Inherit(ctx), cancel
}

// ancestorKey is the context key for the nearest *leaseContext.
type ancestorKey struct{}

type leaseContext struct {
	context.Context
	expire func()
}

// Err implements context.Context.
func (c *leaseContext) Err() error {
	c.check()
	return c.Context.Err()
}

// Done implements context.Context.
func (c *leaseContext) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}

// Value implements context.Context.
func (c *leaseContext) Value(key any) any {
	if key == (ancestorKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// String keeps package fmt from reading the fields of a context that is in use.
func (c *leaseContext) String() string { return "kith.LeaseContext" }

func (c *leaseContext) check() {
	if c.Context.Err() == nil {
		c.expire()
	}
}
