package main

import (
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const idleName = "idle CPU of three nodes"

// measureIdle measures the CPU usage of the servers without load.
func (b *bench) measureIdle() error {
	if !b.filter.Match(idleName) {
		return nil
	}

	return b.inTurns(b.systemsNamed("kith", harness.Baseline, "etcd"), func(sys *harness.System, round int) error {
		time.Sleep(time.Second) // the servers recover from their pause
		percent, err := harness.IdleCPU(sys.Cluster.PIDs(), 2*b.Window)
		if err == nil {
			harness.Progress("idle, round %d of %d: %s %.2f %%", round+1, b.Rounds, sys.Name, percent)
			b.report.AddMetric(idleName, "%", sys, percent)
		}
		return err
	})
}
