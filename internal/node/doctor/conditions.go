package doctor

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/api/probe"
	"github.com/kith-go/kith/internal/node/health"
)

// minPatience is how long a probe must have waited to show that a check hangs.
const minPatience = 500 * time.Millisecond

// Conditions is a set of named checks that a node must pass to be ready. The zero value is empty.
// It is safe for concurrent use.
type Conditions struct {
	mu  sync.Mutex // guards all
	all []*condition
}

type condition struct {
	name    string
	check   func() error
	guard   Guard[struct{}]
	failure atomic.Pointer[string] // error text of the last check; nil if it passed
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
// has not returned when ctx ends. Each error is a *probe.CheckError.
func (s *Conditions) Unmet(ctx context.Context) []error { return checkAll(ctx, s.list()) }

// failures describes the conditions that have failed their last check. It does not block.
func (s *Conditions) failures() (failed []health.FailedCheck) {
	for _, c := range s.list() {
		if text := c.failure.Load(); text != nil {
			failed = append(failed, health.FailedCheck{Name: c.name, Error: *text})
		}
	}
	return failed
}

// recheck runs the checks that have failed again, so that a failure ends without another probe.
func (s *Conditions) recheck(ctx context.Context) {
	failed := slices.DeleteFunc(s.list(), func(c *condition) bool { return c.failure.Load() == nil })
	if len(failed) == 0 {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	checkAll(ctx, failed)
}

func (s *Conditions) list() []*condition {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}

func checkAll(ctx context.Context, all []*condition) []error {
	results := make([]error, len(all))
	var checking sync.WaitGroup
	for i, c := range all {
		checking.Go(func() { results[i] = c.run(ctx) })
	}

	checking.Wait()
	return slices.DeleteFunc(results, func(err error) bool { return err == nil })
}

// run calls the check, and remembers the result.
func (c *condition) run(ctx context.Context) error {
	began := time.Now()
	_, err := c.guard.Do(ctx, func() (struct{}, error) { return struct{}{}, c.check() })
	if err == nil {
		c.failure.Store(nil)
		return nil
	}

	if !errors.Is(err, errNoAnswer) || time.Since(began) >= minPatience {
		c.failure.Store(new(err.Error()))
	}
	return &probe.CheckError{Name: c.name, Err: err}
}
