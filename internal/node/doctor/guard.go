package doctor

import (
	"context"
	"fmt"
	"sync"

	"github.com/kith-go/kith/internal/api/probe"
)

// errNoAnswer is the result of a check that has not returned in time.
const errNoAnswer = probe.Text("its check has not returned")

// Guard protects its caller from a check that may hang or panic, such as user code or a system call on
// a disk that does not answer. The zero value is ready. It is safe for concurrent use.
type Guard[T any] struct {
	mu      sync.Mutex      // guards running
	running *guardedCall[T] // nil between calls
}

// guardedCall is one call of a check. Its results are set before done is closed.
type guardedCall[T any] struct {
	done  chan struct{}
	value T
	err   error
}

// Do returns the results of check, or an error if it panics or has not returned when ctx ends.
//
// Callers share a call that is in progress, and its value, so a check that hangs costs one
// goroutine. Nothing waits for that goroutine: it may never return.
func (g *Guard[T]) Do(ctx context.Context, check func() (T, error)) (T, error) {
	g.mu.Lock()
	if g.running == nil {
		g.running = &guardedCall[T]{done: make(chan struct{})}
		go g.run(g.running, check)
	}
	call := g.running
	g.mu.Unlock()

	select {
	case <-call.done:
	case <-ctx.Done():
	}

	select {
	case <-call.done:
		return call.value, call.err
	default:
		return *new(T), errNoAnswer
	}
}

func (g *Guard[T]) run(call *guardedCall[T], check func() (T, error)) {
	defer func() {
		if p := recover(); p != nil {
			call.err = fmt.Errorf("its check has panicked: %v", p)
		}

		g.mu.Lock()
		g.running = nil
		g.mu.Unlock()
		close(call.done)
	}()

	call.err = errNoAnswer // stays if the check calls runtime.Goexit
	call.value, call.err = check()
}
