package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/kith-go/kith/transport"
)

// output receives metrics. Labels are pairs of a name and a value.
type output chan<- prometheus.Metric

func gauge[N int | int64 | uint64 | float64](o output, name, help string, value N, labels ...string) {
	names, values := split(labels)
	o <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), prometheus.GaugeValue, float64(value), values...)
}

func counter(o output, name, help string, value uint64, labels ...string) {
	names, values := split(labels)
	o <- prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, names, nil), prometheus.CounterValue, float64(value), values...)
}

func histogram(o output, name, help string, d distribution, labels ...string) {
	names, values := split(labels)
	o <- prometheus.MustNewConstHistogram(prometheus.NewDesc(name, help, names, nil), d.count, d.sum, d.buckets, values...)
}

// distribution has the values of a histogram, in seconds. Its buckets must not be modified.
type distribution struct {
	count   uint64
	sum     float64
	buckets map[float64]uint64
}

func distributionOf(count uint64, l transport.Latency) distribution {
	buckets := make(map[float64]uint64)
	for bound, below := range l.Below() {
		buckets[bound.Seconds()] = below
	}
	return distribution{count, l.Total.Seconds(), buckets}
}

// plusGrowth returns d plus the growth of another distribution between two readings.
func (d distribution) plusGrowth(before, now distribution) distribution {
	buckets := make(map[float64]uint64, len(now.buckets))
	for bound, below := range now.buckets {
		buckets[bound] = d.buckets[bound] + below - min(before.buckets[bound], below)
	}
	return distribution{d.count + now.count - before.count, d.sum + max(0, now.sum-before.sum), buckets}
}

func split(labels []string) (names, values []string) {
	for i := 0; i < len(labels); i += 2 {
		names, values = append(names, labels[i]), append(values, labels[i+1])
	}
	return names, values
}
