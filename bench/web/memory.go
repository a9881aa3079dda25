package main

import (
	"fmt"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

const (
	// memorySteps is the number of equal parts in which the items are created.
	memorySteps = 10
	// firstFullStep is the step from which kith's history and recent log have their full size.
	firstFullStep = 2
)

// measureMemory measures the memory of clients and of sessions. Each gets a new cluster: an old log
// that is trimmed meanwhile would distort the result.
func (b *bench) measureMemory() error {
	for _, kind := range []item{clientItem, sessionItem} {
		each := fmt.Sprintf("memory of each further %s", kind)
		fixed := fmt.Sprintf("memory of %ss, fixed part", kind)
		growth := fmt.Sprintf("memory of ten times the %ss, growth", kind)
		if !b.filter.MatchAny(each, fixed, growth) {
			continue
		}

		for _, sys := range b.systems {
			if sys.Name != kithName && sys.Name != redisserver.Defaults {
				continue
			}

			harness.Progress("%s: %s", each, sys.Name)
			items, used, err := b.fillInSteps(sys, kind)
			if err != nil {
				return err
			}

			slope, intercept := fitLine(items[firstFullStep:], used[firstFullStep:])
			b.report.AddMetric(each, "bytes", sys, slope)
			if sys.IsKith() {
				b.report.AddMetric(fixed, "MiB", sys, intercept/(1<<20))
				b.report.AddMetric(growth, "", sys, used[memorySteps]/used[1])
			}
		}
	}
	return nil
}

// fillInSteps fills a new cluster. It returns the number of items after each step, and the bytes that
// the cluster has gained by then. Step 0 is the empty cluster.
func (b *bench) fillInSteps(sys *harness.System, kind item) (items, used []float64, err error) {
	err = b.withNewCluster(sys, func(c *harness.Cluster, leader int) error {
		var empty, bytes float64
		job := fillJob{Item: kind}
		for step := range memorySteps + 1 {
			job.From, job.To = job.To, b.items*step/memorySteps
			if err := c.Worker(leader).Call(harness.FillTimeout, "fill", job, &bytes); err != nil {
				return err
			}

			if step == 0 {
				empty = bytes
			}
			items, used = append(items, float64(job.To)), append(used, bytes-empty)
		}
		return nil
	})
	return items, used, err
}

// fitLine returns the line through the points with the least squared error. Two points would not do,
// because tables grow in jumps, and the log is trimmed only now and then.
func fitLine(x, y []float64) (slope, intercept float64) {
	var sumX, sumY, sumXX, sumXY float64
	for i := range x {
		sumX += x[i]
		sumY += y[i]
		sumXX += x[i] * x[i]
		sumXY += x[i] * y[i]
	}

	n := float64(len(x))
	slope = (n*sumXY - sumX*sumY) / (n*sumXX - sumX*sumX)
	return slope, (sumY - slope*sumX) / n
}
