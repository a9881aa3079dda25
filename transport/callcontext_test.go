package transport

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func newCall(parent context.Context, timeout time.Duration) *call {
	c := &call{}
	c.parent = parent
	if timeout != 0 {
		c.deadline = time.Now().Add(timeout)
	}
	return c
}

// TestCallContext checks that a handler's context, and those derived from it, behave like
// the contexts of package context.
func TestCallContext(t *testing.T) {
	for name, derive := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"itself": func(c context.Context) (context.Context, context.CancelFunc) { return c, func() {} },
		"cancel": context.WithCancel,
		"timeout": func(c context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(c, time.Hour)
		},
		"value": func(c context.Context) (context.Context, context.CancelFunc) {
			return context.WithValue(c, callKey{}, 2), func() {}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCall(t.Context(), time.Second)
				ctx, cancel := derive(c)
				defer cancel()
				if ctx.Err() != nil {
					t.Errorf("Err is %v at the start", ctx.Err())
				}
				if at, ok := ctx.Deadline(); !ok || !at.Equal(c.deadline) {
					t.Errorf("Deadline is %v", at)
				}
				started := time.Now()
				<-ctx.Done()
				if took := time.Since(started); took != time.Second || !errors.Is(ctx.Err(), context.DeadlineExceeded) || !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
					t.Errorf("ended after %v with %v", took, ctx.Err())
				}
			})
			for ending := range 2 {
				synctest.Test(t, func(t *testing.T) {
					parent, cancelParent := context.WithCancel(t.Context())
					defer cancelParent()
					c := newCall(parent, 0)
					ctx, cancel := derive(c)
					defer cancel()
					ran := make(chan bool, 1)
					defer context.AfterFunc(ctx, func() { ran <- true })()
					if ending == 0 {
						c.end()
					} else {
						cancelParent()
					}
					<-ctx.Done()
					<-ran
					if !errors.Is(ctx.Err(), context.Canceled) || !errors.Is(context.Cause(ctx), context.Canceled) {
						t.Errorf("Err is %v", ctx.Err())
					}
				})
			}
		})
	}
}

// TestCallContextUnused checks a context that ends before Done is called.
func TestCallContextUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCall(t.Context(), time.Second)
		time.Sleep(2 * time.Second)
		if !errors.Is(c.Err(), context.DeadlineExceeded) {
			t.Errorf("Err is %v after the deadline", c.Err())
		}
		c.end()
		<-c.Done()
		if !errors.Is(c.Err(), context.DeadlineExceeded) {
			t.Errorf("Err changed to %v", c.Err())
		}

		c = newCall(t.Context(), time.Hour)
		c.end()
		if !errors.Is(c.Err(), context.Canceled) {
			t.Errorf("Err is %v after the call", c.Err())
		}
		<-c.Done()
		if !errors.Is(c.Err(), context.Canceled) {
			t.Errorf("Err changed to %v", c.Err())
		}
		if c.Value(1) != nil || c.Value(callKey{}) != c {
			t.Error("wrong values")
		}
	})
}
