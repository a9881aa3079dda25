package journal

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// A call of the user's function hangs if it outlasts hangTicks ticks. Counting ticks instead of
	// time avoids a false alarm after the process was paused.
	tickTime, hangTicks = 5 * time.Second, 12
	// If such a call returns after all, the function is only slow. The limit for later calls is
	// then slowFactor times the duration of that call.
	slowFactor = 4
)

// panicError is a panic of the user's code.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprint("panic: ", e.value) }

// hangError is a call of the user's code that was abandoned.
type hangError struct {
	limit    time.Duration
	returned <-chan error // has an element once the call has returned
}

func (e *hangError) Error() string { return "the function has not returned within " + e.limit.String() }

var errGoexit = errors.New("the function has called runtime.Goexit")

// protect calls fn, and turns a panic into a *panicError.
func protect(fn func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value: value, stack: debug.Stack()}
		}
	}()
	return fn()
}

// watch calls step for 0 to n-1 in another goroutine, until one fails, panics or hangs. It returns
// the number of that step. Go cannot end a goroutine, so a step that hangs is left behind: after an
// error, do not use what the steps write to.
func (h *Hangs) watch(n int, step func(i int) error) (failed int, _ error) {
	const abandoned = -1
	var current atomic.Int64
	returned, began := make(chan error, 1), time.Now()

	go func() {
		err := errGoexit
		defer func() { returned <- err }()

		err = protect(func() error {
			for i := range int64(n) {
				if err := step(int(i)); err != nil || !current.CompareAndSwap(i, i+1) {
					return err
				}
			}
			return nil
		})
		if err == nil && current.Load() == abandoned {
			h.slowTicks.Store(int64(slowFactor * time.Since(began) / tickTime))
		}
	}()

	ticker := time.NewTicker(tickTime)
	defer ticker.Stop()

	for seen, ticks := int64(0), int64(0); ; {
		select {
		case err := <-returned:
			return int(current.Load()), err
		case <-ticker.C:
		}

		if now := current.Load(); now != seen {
			seen, ticks = now, 0
		} else if ticks++; ticks >= max(hangTicks, h.slowTicks.Load()) && current.CompareAndSwap(seen, abandoned) {
			return int(seen), &hangError{time.Duration(ticks) * tickTime, returned}
		}
	}
}

// Hangs watches the function of one set in this process. It remembers the loads that still hang, so
// that each attempt does not leave another goroutine behind. The zero value is ready. It is safe for
// concurrent use.
type Hangs struct {
	slowTicks atomic.Int64 // see slowFactor
	errs      sync.Map     // of error, by the journal and the revision of its last change
}

// load calls replay, unless a call for the same revision still hangs. In that case it returns the
// error of the hanging call.
func (h *Hangs) load(l *log, replay func() error) error {
	key := fmt.Sprint(l.keys, l.checked)
	if former, ok := h.errs.Load(key); ok {
		if hang, _ := errors.AsType[*hangError](former.(error)); len(hang.returned) == 0 {
			return former.(error)
		}
		h.errs.Delete(key)
	}

	err := replay()
	if _, ok := errors.AsType[*hangError](err); ok {
		h.errs.Store(key, err)
	}
	return err
}
