package scrape

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	dto "github.com/prometheus/client_model/go"

	"github.com/kith-go/kith/transport"
)

// output receives metrics. Labels are pairs of a name and a value. The zero value is empty.
type output struct{ families map[string]*dto.MetricFamily }

type number interface {
	int | int64 | uint | uint64 | float64
}

func gauge[N number](o *output, name, help string, value N, labels ...string) {
	o.add(name, help, dto.MetricType_GAUGE, labels).Gauge = &dto.Gauge{Value: new(float64(value))}
}

func counter[N number](o *output, name, help string, value N, labels ...string) {
	o.add(name, help, dto.MetricType_COUNTER, labels).Counter = &dto.Counter{Value: new(float64(value))}
}

func histogram(o *output, name, help string, d distribution, labels ...string) {
	h := &dto.Histogram{SampleCount: &d.count, SampleSum: &d.sum}
	for _, bound := range slices.Sorted(maps.Keys(d.buckets)) {
		h.Bucket = append(h.Bucket, &dto.Bucket{UpperBound: &bound, CumulativeCount: new(d.buckets[bound])})
	}
	o.add(name, help, dto.MetricType_HISTOGRAM, labels).Histogram = h
}

// summary adds a summary of durations. quantiles has seconds by rank.
func summary(o *output, name, help string, count uint64, sum time.Duration, quantiles map[float64]float64, labels ...string) {
	s := &dto.Summary{SampleCount: &count, SampleSum: new(sum.Seconds())}
	for _, rank := range slices.Sorted(maps.Keys(quantiles)) {
		s.Quantile = append(s.Quantile, &dto.Quantile{Quantile: &rank, Value: new(quantiles[rank])})
	}
	o.add(name, help, dto.MetricType_SUMMARY, labels).Summary = s
}

// add adds a series without a value, and returns it.
func (o *output) add(name, help string, kind dto.MetricType, labels []string) *dto.Metric {
	m := new(dto.Metric)
	for pair := range slices.Chunk(labels, 2) {
		m.Label = append(m.Label, &dto.LabelPair{Name: new(pair[0]), Value: new(strings.ToValidUTF8(pair[1], "?"))})
	}
	slices.SortFunc(m.Label, compareLabels)

	if o.families == nil {
		o.families = make(map[string]*dto.MetricFamily)
	}
	family := o.families[name]
	if family == nil {
		family = &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
		o.families[name] = family
	}
	family.Metric = append(family.Metric, m)
	return m
}

// sorted returns the families by name, and their series by label.
func (o *output) sorted() []*dto.MetricFamily {
	for _, family := range o.families {
		slices.SortFunc(family.Metric, func(a, b *dto.Metric) int { return slices.CompareFunc(a.Label, b.Label, compareLabels) })
	}
	return slices.SortedFunc(maps.Values(o.families), compareFamilies)
}

func compareLabels(a, b *dto.LabelPair) int {
	return cmp.Or(strings.Compare(a.GetName(), b.GetName()), strings.Compare(a.GetValue(), b.GetValue()))
}

func compareFamilies(a, b *dto.MetricFamily) int { return strings.Compare(a.GetName(), b.GetName()) }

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
