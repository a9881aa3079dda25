package leasectx_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/base/leasectx"
)

var errExpired = errors.New("expired")

// newLease returns a context without a timer, and the switch that lets its lease run out.
func newLease(t *testing.T) (context.Context, *atomic.Bool) {
	var expired atomic.Bool
	ctx, cancel := context.WithCancelCause(t.Context())
	return leasectx.New(ctx, func() {
		if expired.Load() {
			cancel(errExpired)
		}
	}), &expired
}

func TestAskingEndsAllContextsOfTheLease(t *testing.T) {
	for name, ask := range map[string]func(context.Context){
		"Err":    func(ctx context.Context) { _ = ctx.Err() },
		"Done":   func(ctx context.Context) { ctx.Done() },
		"Cause":  func(ctx context.Context) { _ = context.Cause(ctx) },
		"derive": func(ctx context.Context) { context.AfterFunc(ctx, func() {}) },
	} {
		t.Run(name, func(t *testing.T) {
			lease, expired := newLease(t)
			asked, cancel := leasectx.WithCancel(lease)
			defer cancel()
			child, cancel := context.WithTimeout(asked, time.Hour)
			defer cancel()
			sibling, cancel := context.WithCancel(lease)
			defer cancel()

			if ask(asked); child.Err() != nil {
				t.Fatal("the context has ended within its lease")
			}

			expired.Store(true)
			ask(asked)
			for _, ctx := range []context.Context{child, sibling} {
				if ctx.Err() != context.Canceled || context.Cause(ctx) != errExpired {
					t.Errorf("%v: error %v, cause %v", ctx, ctx.Err(), context.Cause(ctx))
				}
			}
		})
	}
}

func TestDetachedContextOutlastsTheLease(t *testing.T) {
	lease, expired := newLease(t)
	detached, cancel := leasectx.WithCancel(context.WithoutCancel(lease))
	defer cancel()

	expired.Store(true)
	if err := detached.Err(); err != nil {
		t.Error(err)
	}
}

func TestNoContextIsAliveWhileAnotherGoroutineEndsIt(t *testing.T) {
	lease, expired := newLease(t)
	start := make(chan struct{})

	var wg sync.WaitGroup
	for range 1000 {
		ctx, cancel := leasectx.WithCancel(lease)
		wg.Go(func() {
			defer cancel()
			if <-start; ctx.Err() == nil {
				t.Error("a context is alive after its lease")
			}
		})
	}

	expired.Store(true)
	close(start)
	wg.Wait()
}
