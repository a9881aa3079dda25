package main

import (
	"fmt"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// measureMemory measures the memory of clients and of sessions. Each gets a new cluster: an old log
// that is trimmed meanwhile would distort the result.
func (b *bench) measureMemory() error {
	for _, kind := range []item{clientItem, sessionItem} {
		each, growth := fmt.Sprintf("memory per %s", kind), fmt.Sprintf("memory of ten times the %ss, growth", kind)
		if !b.filter.MatchAny(each, growth) {
			continue
		}

		for _, sys := range b.systems {
			if sys.Name != kithName && sys.Name != redisserver.Defaults {
				continue
			}

			harness.Progress("%s: %s", each, sys.Name)
			var used [3]float64
			err := b.withNewCluster(sys, func(c *harness.Cluster, leader int) error {
				from := 0
				for i, to := range [...]int{0, b.items / 10, b.items} {
					if err := c.Worker(leader).Call(harness.FillTimeout, "fill", fillJob{kind, from, to}, &used[i]); err != nil {
						return err
					}
					from = to
				}
				return nil
			})
			if err != nil {
				return err
			}

			b.report.AddMetric(each, "bytes", sys, (used[2]-used[0])/float64(b.items))
			if sys.IsKith() {
				b.report.AddMetric(growth, "", sys, (used[2]-used[0])/(used[1]-used[0]))
			}
		}
	}
	return nil
}
