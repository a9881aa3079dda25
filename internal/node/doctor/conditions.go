package doctor

import (
	"context"
	"fmt"
	"slices"
	"sync"
)

// Conditions is a set of named checks that a node must pass to be ready. The zero value is empty.
// It is safe for concurrent use.
type Conditions struct {
	mu  sync.Mutex // guards all
	all []*condition
}

type condition struct {
	name  string
	check func() error
	guard Guard[struct{}]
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
func (s *Conditions) Unmet(ctx context.Context) []error {
	s.mu.Lock()
	all := slices.Clone(s.all)
	s.mu.Unlock()

	results := make([]error, len(all))
	var checking sync.WaitGroup
	for i, c := range all {
		checking.Go(func() {
			_, err := c.guard.Do(ctx, func() (struct{}, error) { return struct{}{}, c.check() })
			if err != nil {
				results[i] = fmt.Errorf("%s: %w", c.name, err)
			}
		})
	}

	checking.Wait()
	return slices.DeleteFunc(results, func(err error) bool { return err == nil })
}
