package metrics

import (
	"slices"
	"sync"

	dto "github.com/prometheus/client_model/go"
)

// coalescer gives overlapping scrapes the result of one collection, so that they do not pile up
// in a slow collector.
type coalescer struct {
	source Gatherer

	mu      sync.Mutex
	current func() ([]*dto.MetricFamily, error) // waits for the running collection; nil if none is running
}

// Gather implements [Gatherer]. Callers share the families, and must not change them.
func (c *coalescer) Gather() ([]*dto.MetricFamily, error) {
	families, err := c.join()()
	return slices.Clone(families), err
}

// join returns a function that runs the current collection, or waits for it.
func (c *coalescer) join() func() ([]*dto.MetricFamily, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.current == nil {
		c.current = sync.OnceValues(func() ([]*dto.MetricFamily, error) {
			defer c.finish()
			return c.source.Gather()
		})
	}
	return c.current
}

func (c *coalescer) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = nil
}
