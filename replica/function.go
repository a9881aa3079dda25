package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kith-go/kith/internal/base/wakeup"
)

var errReturnedEarly = errors.New("it has returned before the stop; run work that ends in a goroutine of your own")

// function is work that a program has added, other than a server.
type function struct {
	name string
	run  func(context.Context) error
	stop <-chan struct{} // closed when a function of Accept should return; nil for others
	done chan struct{}   // closed when the function has returned, and its result is recorded
}

func newFunction(origin string, run func(context.Context) error) *function {
	return &function{name: "the function of " + origin, run: run, done: make(chan struct{})}
}

// dismissed reports whether a function of Accept was asked to return.
func (f *function) dismissed() bool { return wakeup.IsClosed(f.stop) }

// start runs the function in a goroutine, which the stop waits for.
func (f *function) start(r *Replica) {
	go func() {
		defer close(f.done)

		err := f.run(r.life)
		if (r.isStopping() || f.dismissed()) && (err == nil || reportsStop(err)) {
			return
		}
		if err == nil {
			err = errReturnedEarly
		}
		r.fail(fmt.Errorf("replica: %s: %w", f.name, err))
	}()
}

// await blocks until done is closed or ctx ends, and reports whether done is closed.
func await(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return wakeup.IsClosed(done)
	}
}
