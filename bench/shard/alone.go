package main

import (
	"context"
	"fmt"
	"runtime"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the figures that only kith has.
const (
	callsName     = "calls by key"
	memoryName    = "memory of a worker"
	rebalanceName = "rebalancing after a join"
	idleName      = "idle CPU of six workers"

	tenTimes = ", ten times the shards"
	growth   = ", growth"
)

func rateName(m harness.Case, _ string) string { return fmt.Sprintf("%s c=%d", m.Op, m.Callers) }

// calls compares the rate of calls by key with that of requests.
func (b *bench) calls(sys *harness.System) error {
	if !b.selected(callsName) {
		return nil
	}
	return b.withWorkers(sys, b.callRates)
}

func (b *bench) callRates(sys *harness.System, c *cluster) error {
	request := &harness.System{Name: "request"}
	for round := range b.Rounds {
		harness.Progress("%s, round %d of %d", callsName, round+1, b.Rounds)
		for _, callers := range []int{1, 64} {
			for _, measured := range []*harness.System{sys, request} {
				loop := harness.Loop{Callers: callers, Warmup: b.Warmup, Window: b.Window}
				sample := new(harness.Sample)
				if err := c.call(0, "rate", rateJob{Loop: loop, ByKey: measured == sys}, sample); err != nil {
					return err
				}
				b.report.Add(harness.Case{System: measured, Op: callsName, Callers: callers}, sample)
			}
		}
	}
	return nil
}

// costs are what a number of shards costs.
type costs struct {
	memory    float64 // KiB
	rebalance float64 // ms
	idle      float64 // percent of a CPU
}

// scale compares the costs of the shards with those of ten times as many.
func (b *bench) scale(sys *harness.System) error {
	if !b.selected(memoryName) && !b.selected(rebalanceName) && !b.selected(idleName) {
		return nil
	}

	var clusters [2]*cluster
	var results [2]costs
	for i, shards := range []int{b.shards, 10 * b.shards} {
		harness.Progress("costs of %d shards", shards)
		c, err := b.startCluster("kith", shards)
		defer c.close()
		if err != nil {
			return err
		}

		clusters[i] = c
		if results[i], err = c.costs(); err != nil {
			return err
		}
	}

	// Idle CPU time varies by half from one window to the next, so both clusters share a window.
	err := harness.Parallel(len(clusters), len(clusters), func(_, i int) (err error) {
		results[i].idle, err = harness.IdleCPU(clusters[i].pids(), 4*b.IdleWindow())
		return err
	})
	if err != nil {
		return err
	}

	add := func(name, unit string, few, many float64) {
		b.addMetric(name, unit, sys, few)
		b.addMetric(name+tenTimes, unit, sys, many)
		if few > 0 {
			b.addMetric(name+growth, "", sys, many/few)
		}
	}
	few, many := results[0], results[1]
	add(memoryName, "KiB", few.memory, many.memory)
	add(rebalanceName, "ms", few.rebalance, many.rebalance)
	add(idleName, "%", few.idle, many.idle)
	return nil
}

// costs lets the workers of a new cluster take its shards, and measures all but the idle CPU.
func (c *cluster) costs() (costs, error) {
	empty, err := c.memory()
	if err != nil {
		return costs{}, err
	}
	rebalance, err := c.joinLast()
	if err != nil {
		return costs{}, err
	}
	full, err := c.memory()
	return costs{memory: (full - empty) / 1024, rebalance: harness.Milliseconds(rebalance)}, err
}

func (c *cluster) pids() (pids []int) {
	for _, p := range c.processes {
		pids = append(pids, p.PID())
	}
	return pids
}

// joinLast lets all workers but one take shards, and returns how long shards move when the last
// one joins them.
func (c *cluster) joinLast() (time.Duration, error) {
	const last = workerSet(1 << (workers - 1))
	if err := c.work(allWorkers &^ last); err != nil {
		return 0, err
	}
	if err := c.settle(); err != nil {
		return 0, err
	}

	before, began := c.owners.clone(), time.Now()
	c.records = nil
	if err := c.work(last); err != nil {
		return 0, err
	}
	if err := c.settle(); err != nil {
		return 0, err
	}
	return summarize(before, c.records).changed.Sub(began), nil
}

// memory returns the mean size of the workers' heaps and stacks, in bytes.
func (c *cluster) memory() (mean float64, err error) {
	for w := range workers {
		var size float64
		if err := c.call(w, "memory", memoryJob{}, &size); err != nil {
			return 0, err
		}
		mean += size / workers
	}
	return mean, nil
}

// memoryJob returns the bytes of the heap and the stacks that are in use.
type memoryJob struct{}

func (*memoryJob) Run(context.Context, *worker) (any, error) {
	runtime.GC()
	runtime.GC() // empties the pools

	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc + stats.StackInuse, nil
}
