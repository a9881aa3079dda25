package main

import (
	"context"
	"runtime"

	"github.com/kith-go/kith/bench/harness"
)

const (
	streamMemory = "live, memory of an idle stream"
	memoryGrowth = "live, memory of ten times the streams, growth"
)

// measureMemory measures the memory of idle streams.
func (b *bench) measureMemory() error {
	if !b.filter.MatchAny(streamMemory, memoryGrowth) {
		return nil
	}

	for _, sys := range b.systems {
		harness.Progress("%s: %s", streamMemory, sys.Name)
		var used [3]float64
		err := b.withSite(sys, func(s *site) (err error) {
			for i, streams := range [...]int{0, b.few, b.many} {
				if err = s.open(audience{Streams: streams}); err != nil {
					return err
				}
				if used[i], err = s.memory(); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return err
		}

		b.report.AddMetric(streamMemory, "KiB", sys, (used[2]-used[0])/float64(b.many)/1024)
		b.report.AddMetric(memoryGrowth, "", sys, (used[2]-used[0])/(used[1]-used[0]))
	}
	return nil
}

// memory returns the bytes that all replicas use.
func (s *site) memory() (sum float64, err error) {
	for _, replica := range s.replicas {
		var used float64
		if err := replica.Call(harness.StartTimeout, "memory", memoryJob{}, &used); err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

type memoryJob struct{}

// Run returns the bytes of the live heap and the stacks.
func (memoryJob) Run(context.Context, process) (any, error) {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc + stats.StackInuse, nil
}
