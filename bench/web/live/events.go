package main

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// sharedRate is the number of deliveries per second with one topic. All systems keep up with it.
const sharedRate = 30_000

// scenario is one case of measureEvents.
type scenario struct {
	name       string
	audience   audience
	publishers int
}

// scenarios returns the selected cases. The largest is last, so that no case pays for closing its streams.
func (b *bench) scenarios() []scenario {
	all := []scenario{
		{"live, a topic each, 32 publishers", audience{Streams: b.few}, 32},
		{"live, a topic each, 1 publisher", audience{Streams: b.few}, 1},
		{fmt.Sprintf("live, one topic, %d streams", b.few), audience{Streams: b.few, Shared: true}, 1},
		{fmt.Sprintf("live, one topic, %d streams", b.many), audience{Streams: b.many, Shared: true}, 1},
	}
	return slices.DeleteFunc(all, func(c scenario) bool { return !b.filter.MatchAny(c.name+", CPU", c.name+", p50", c.name+", p99") })
}

// measureEvents measures the cost and the delay of deliveries, and counts the missing ones.
func (b *bench) measureEvents() error {
	scenarios := b.scenarios()
	if len(scenarios) == 0 {
		return nil
	}

	lost := make(map[*harness.System]uint64)
	for round := range b.Rounds {
		for _, sys := range harness.InTurns(round, b.systems) {
			err := b.withSite(sys, func(s *site) error {
				// New processes fault in their heaps at first.
				if _, err := b.sample(s, scenarios[0], round); err != nil {
					return fmt.Errorf("%s: warming up: %w", sys.Name, err)
				}

				for _, c := range scenarios {
					sample, err := b.sample(s, c, round)
					if err != nil {
						return fmt.Errorf("%s: %s: %w", sys.Name, c.name, err)
					}

					harness.Progress("round %d, %s: %s: %.0f deliveries/s, %d lost", round+1, sys.Name, c.name, sample.Rate(), sample.Failed)
					b.report.AddMetric(c.name+", CPU", "µs", sys, sample.CPU.Seconds()*1e6/float64(sample.Done()))
					b.report.AddMetric(c.name+", p50", "ms", sys, harness.Milliseconds(sample.P50()))
					b.report.AddMetric(c.name+", p99", "ms", sys, harness.Milliseconds(sample.P99()))
					lost[sys] += sample.Failed
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}

	for _, sys := range b.systems {
		b.report.AddMetric("live, lost", "", sys, float64(lost[sys]))
	}
	return nil
}

// sample measures one round of a scenario. The sample's operations are deliveries, and the failed
// ones are lost.
func (b *bench) sample(s *site, c scenario, round int) (*harness.Sample, error) {
	if err := s.open(c.audience); err != nil {
		return nil, err
	}
	if _, err := s.deliver(c, round, b.Warmup); err != nil {
		return nil, err
	}

	before, err := harness.CPUTime(s.pids)
	if err != nil {
		return nil, err
	}
	sample, err := s.deliver(c, round, b.Window)
	if err != nil {
		return nil, err
	}
	after, err := harness.CPUTime(s.pids)
	sample.CPU = after - before
	return sample, err
}

// deliver publishes for a time, and waits until the browsers have the events. Publisher i runs on
// replica first+i.
func (s *site) deliver(c scenario, first int, window time.Duration) (*harness.Sample, error) {
	jobs := slices.Repeat([]publishJob{{Name: c.name, Audience: c.audience, Window: window}}, len(s.replicas))
	for i := range c.publishers {
		jobs[(first+i)%len(jobs)].Publishers++
	}

	began := time.Now()
	var published atomic.Uint64
	err := harness.Parallel(len(jobs), len(jobs), func(_, i int) error {
		var events uint64
		err := s.replicas[i].Call(window+harness.DrainTimeout, "publish", jobs[i], &events)
		published.Add(events)
		return err
	})
	if err != nil {
		return nil, err
	}

	sample := new(harness.Sample)
	due := collectJob{Deliveries: published.Load() * uint64(c.audience.streamsPerTopic())}
	err = s.browsers.Call(harness.StartTimeout, "collect", due, sample)
	sample.Elapsed = time.Since(began)
	return sample, err
}
