package scrape

import (
	"sync"

	dto "github.com/prometheus/client_model/go"
)

// coalescer gives overlapping scrapes the result of one collection, so that they do not pile up
// in a slow collector.
type coalescer struct {
	collect func() []*dto.MetricFamily

	mu      sync.Mutex
	current func() []*dto.MetricFamily // waits for the running collection; nil if none is running
}

// join returns a function that runs the current collection, or waits for it. Callers share its
// result, and must not change it.
func (c *coalescer) join() func() []*dto.MetricFamily {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.current == nil {
		c.current = sync.OnceValue(func() []*dto.MetricFamily {
			defer c.finish()
			return c.collect()
		})
	}
	return c.current
}

func (c *coalescer) finish() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = nil
}
