package scrape

import (
	"runtime/metrics"
	"strings"
	"testing"
)

func TestRuntimeHasAllSources(t *testing.T) {
	for _, m := range runtimeMetrics {
		for source := range strings.FieldsSeq(m.sources) {
			samples := []metrics.Sample{{Name: source}}
			if metrics.Read(samples); samples[0].Value.Kind() != metrics.KindUint64 {
				t.Errorf("%s: the runtime has no integer %s", m.name, source)
			}
		}
	}
}
