package scrape

import (
	"testing"

	dto "github.com/prometheus/client_model/go"
)

func TestOverlappingScrapesShareOneCollection(t *testing.T) {
	collections := 0
	c := &coalescer{collect: func() []*dto.MetricFamily {
		collections++
		return make([]*dto.MetricFamily, collections)
	}}

	overlapping := c.join()
	first, second, later := c.join()(), overlapping(), c.join()()
	if len(first) != 1 || len(second) != 1 || len(later) != 2 {
		t.Errorf("got the collections %d, %d and %d, want 1, 1 and 2", len(first), len(second), len(later))
	}
}
