package journal

import (
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// A call of the user's function hangs if it outlasts hangTicks ticks, which take hangTime. Counting
// ticks excuses a process that was paused.
const hangTime, hangTicks = time.Minute, 12

// panicError is a panic of the user's code.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprint("panic: ", e.value) }

// hangError is a call of the user's code that was abandoned.
type hangError struct {
	returned <-chan error // has an element once the call has returned
}

func (*hangError) Error() string { return "the function has not returned within " + hangTime.String() }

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
func watch(n int, step func(i int) error) (failed int, _ error) {
	const abandoned = -1
	var current atomic.Int64
	returned := make(chan error, 1)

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
	}()

	ticker := time.NewTicker(hangTime / hangTicks)
	defer ticker.Stop()

	for seen, ticks := int64(0), 0; ; {
		select {
		case err := <-returned:
			return int(current.Load()), err
		case <-ticker.C:
		}

		if now := current.Load(); now != seen {
			seen, ticks = now, 0
		} else if ticks++; ticks >= hangTicks && current.CompareAndSwap(seen, abandoned) {
			return int(seen), &hangError{returned}
		}
	}
}

// Hangs remembers the loads of one set that still hang in this process, so that each attempt does
// not leave another goroutine behind. The zero value is ready. It is safe for concurrent use.
type Hangs struct {
	errs sync.Map // of error, by the journal and the revision of its last change
}

// load calls replay, unless a call for the same revision still hangs. Then it returns that error.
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
