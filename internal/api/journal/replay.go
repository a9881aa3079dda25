package journal

import (
	"bytes"
	"fmt"
	"reflect"
	"runtime/debug"
)

// panicError is a panic of the user's code.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprint("panic: ", e.value) }

// protect calls fn, and turns a panic into a *panicError.
func protect(fn func() error) (err error) {
	defer func() {
		if value := recover(); value != nil {
			err = &panicError{value: value, stack: debug.Stack()}
		}
	}()
	return fn()
}

// replay returns a new state from the log's snapshot and its first records. Errors are
// ErrUnreadable.
func (j *Journal[State, Event]) replay(records int) (*State, error) {
	l, state := j.log, new(State)
	if len(l.snapshot) > 0 {
		if err := protect(func() error { return decode(l.snapshot, state) }); err != nil {
			return nil, unreadable(l.keys.chunk(l.head.generation, 0), fmt.Errorf("decode the snapshot: %w", err))
		}
	}
	makeMap(state)

	for n, record := range l.records[:records] {
		number := 0
		for line := range bytes.Lines(record) {
			if number++; len(bytes.TrimSpace(line)) == 0 {
				continue
			}
			if err := j.applyEncoded(state, line); err != nil {
				return nil, unreadable(l.keys.record(l.head.generation, n), fmt.Errorf("event on line %d: %w", number, err))
			}
		}
	}
	return state, nil
}

// makeMap replaces a state that is a nil map by an empty one.
func makeMap[State any](state *State) {
	if v := reflect.ValueOf(state).Elem(); v.Kind() == reflect.Map && v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
}

// applyEncoded decodes an event and applies it. After an error the state may be changed in part.
func (j *Journal[State, Event]) applyEncoded(state *State, data []byte) error {
	return protect(func() error {
		var event Event
		if err := decode(data, &event); err != nil {
			return err
		}

		j.apply(state, event)
		return nil
	})
}

// replayWith is replay, followed by the events of a batch. It rejects those at which the function
// panics, and leaves them out.
func (j *Journal[State, Event]) replayWith(records int, batch []*pending[Event]) (*State, error) {
	for {
		state, err := j.replay(records)
		if err != nil {
			return nil, err
		}

		if j.applyAll(batch, func(p *pending[Event]) error { return j.applyEncoded(state, p.data) }) {
			return state, nil
		}
	}
}

// applyAll calls apply for the events of a batch that are not rejected. If that fails, it rejects
// the event and returns false.
func (j *Journal[State, Event]) applyAll(batch []*pending[Event], apply func(*pending[Event]) error) bool {
	for _, p := range batch {
		if p.rejected == nil {
			if p.rejected = apply(p); p.rejected != nil {
				return false
			}
		}
	}
	return true
}
