package metrics_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kith-go/kith/metrics"
)

// TestReleasedMetrics: metrics keep their names, types and labels, as docs/guarantees.md promises.
func TestReleasedMetrics(t *testing.T) {
	registry := prometheus.NewRegistry()
	registry.MustRegister(metrics.New(fakeNode{functions: 1}))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}

	const baseline = "testdata/released.txt"
	released := slices.Collect(strings.Lines(read(t, baseline)))
	for _, family := range families {
		words := []string{family.GetName(), family.GetType().String()}
		for _, label := range family.GetMetric()[0].GetLabel() {
			words = append(words, label.GetName())
		}

		i := slices.IndexFunc(released, func(line string) bool { return slices.Equal(strings.Fields(line), words) })
		if i < 0 {
			t.Errorf("%s lacks the line: %s", baseline, strings.Join(words, " "))
			continue
		}
		released = slices.Delete(released, i, i+1)
	}

	if len(released) > 0 {
		t.Errorf("released metrics have changed or are gone:\n%s", strings.Join(released, ""))
	}
}
