package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// errNoAnswer is the result of a check that has not returned in time.
var errNoAnswer = errors.New("its check has not returned")

// Conditions is a set of named checks that a node must pass to be ready. The zero value is empty.
// It is safe for concurrent use.
type Conditions struct {
	mu  sync.Mutex // guards all, and the field running of each
	all []*condition
}

type condition struct {
	name    string
	check   func() error
	running *checkRun // nil between calls of check
}

// checkRun is one call of a check.
type checkRun struct {
	done chan struct{}
	err  error // set before done is closed
}

// Add adds check to the set, until remove is called.
func (s *Conditions) Add(name string, check func() error) (remove func()) {
	c := &condition{name: name, check: check}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, c)

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.all = slices.DeleteFunc(s.all, func(other *condition) bool { return other == c })
	}
}

// Unmet runs all checks at the same time, and returns an error for each one that fails, panics, or
// has not returned when ctx ends. Each error starts with the name of its condition.
//
// Callers share a call that is in progress, so a check that hangs costs one goroutine. Nothing
// waits for that goroutine: it runs code of the program, which may never return.
func (s *Conditions) Unmet(ctx context.Context) (unmet []error) {
	s.mu.Lock()
	all := slices.Clone(s.all)
	runs := make([]*checkRun, len(all))
	for i, c := range all {
		if c.running == nil {
			c.running = &checkRun{done: make(chan struct{})}
			go s.run(c, c.running)
		}
		runs[i] = c.running
	}
	s.mu.Unlock()

	for i, run := range runs {
		if err := run.wait(ctx); err != nil {
			unmet = append(unmet, fmt.Errorf("%s: %w", all[i].name, err))
		}
	}
	return unmet
}

// run calls the check of c.
func (s *Conditions) run(c *condition, run *checkRun) {
	defer func() {
		if p := recover(); p != nil {
			run.err = fmt.Errorf("its check has panicked: %v", p)
		}

		s.mu.Lock()
		c.running = nil
		s.mu.Unlock()
		close(run.done)
	}()

	run.err = errNoAnswer // stays if the check calls runtime.Goexit
	run.err = c.check()
}

// wait returns the result of the call, or errNoAnswer if there is none when ctx ends.
func (r *checkRun) wait(ctx context.Context) error {
	select {
	case <-r.done:
	case <-ctx.Done():
	}

	select {
	case <-r.done:
		return r.err
	default:
		return errNoAnswer
	}
}
