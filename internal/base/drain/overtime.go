package drain

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
)

// Overtime gives the steps of a stop some extra time after the stop's context has ended.
type Overtime struct {
	ctx    context.Context
	ended  func() time.Time // returns the time at which ctx ended; call it only after ctx has ended
	forget func() bool
}

// NewOvertime returns an Overtime that counts from the end of ctx, or from now if ctx has ended.
// Call Close after the last step.
func NewOvertime(ctx context.Context) *Overtime {
	ended := sync.OnceValue(time.Now)
	return &Overtime{ctx: ctx, ended: ended, forget: context.AfterFunc(ctx, func() { ended() })}
}

// Run calls step with a context that outlasts the stop's context by extra. That context has the same
// values and cause as the stop's context. If that time has already passed, step gets a context that
// has ended. Run returns the cause if the step has run out of time.
func (o *Overtime) Run(extra time.Duration, step func(context.Context)) error {
	var timer sync.WaitGroup
	defer timer.Wait()
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(o.ctx))
	defer cancel(nil)

	left := func() time.Duration { return extra - time.Since(o.ended()) }
	if o.ctx.Err() != nil && left() <= 0 {
		cancel(context.Cause(o.ctx))
	}
	timer.Go(func() {
		select {
		case <-o.ctx.Done():
			wakeup.Sleep(ctx, left())
			cancel(context.Cause(o.ctx))
		case <-ctx.Done():
		}
	})

	step(ctx)
	return context.Cause(ctx)
}

// RunUntil is Run with a context that also ends at the deadline. Reaching the deadline is not an
// error.
func (o *Overtime) RunUntil(extra time.Duration, deadline time.Time, step func(context.Context)) error {
	return o.Run(extra, func(ctx context.Context) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		step(ctx)
	})
}

// Close releases the context.
func (o *Overtime) Close() { o.forget() }
