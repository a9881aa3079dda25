package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

func TestOverlappingScrapesShareOneCollection(t *testing.T) {
	collections := 0
	c := &coalescer{source: prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		collections++
		return make([]*dto.MetricFamily, collections), nil
	})}

	overlapping := c.join()
	first, _ := c.Gather()
	second, _ := overlapping()
	later, _ := c.Gather()
	if len(first) != 1 || len(second) != 1 || len(later) != 2 {
		t.Errorf("got the collections %d, %d and %d, want 1, 1 and 2", len(first), len(second), len(later))
	}
}
