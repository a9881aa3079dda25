package main

import (
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The metrics of -extra.
const (
	memoryName  = "memory per million keys in one server"
	restartName = "restart of a killed server with a million keys"
	// These exist for kith only.
	snapshotName = "snapshot of a million keys"
	stallName    = "worst put during a snapshot of a million keys"
	baselineName = "worst put before and after it"
)

// snapshotLimit limits how long puts continue until the log is long enough for a snapshot.
const snapshotLimit = 2 * time.Minute

// measureExtra measures the costs of a million keys.
func (b *bench) measureExtra() error {
	if !b.extra {
		return nil
	}
	for _, sys := range b.systems {
		if isLibrary(sys.Name) || sys.Path != "" { // kith over HTTP has the same servers as kith
			continue
		}
		if err := sys.Cluster.Resume(); err != nil {
			return err
		}
		if b.filter.MatchAny(memoryName, restartName) || sys.IsKith() && b.filter.MatchAny(snapshotName, stallName, baselineName) {
			if err := b.manyKeys(sys); err != nil {
				return err
			}
		}
		if err := sys.Cluster.Pause(); err != nil {
			return err
		}
	}
	return nil
}

// manyKeys writes a million keys and measures how much memory they take, after a garbage
// collection. Then it measures a snapshot of kith, and the restart of a killed follower.
func (b *bench) manyKeys(sys *harness.System) error {
	c := sys.Cluster
	harness.Progress("a million keys: %s", sys.Name)
	before, err := c.Memory()
	if err != nil {
		return err
	}
	if err := b.fill(sys, b.million); err != nil {
		return err
	}
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	for i := range c.Servers {
		if err := c.CaughtUp(i, leader); err != nil {
			return err
		}
	}
	after, err := c.Memory()
	if err != nil {
		return err
	}
	added := float64(b.million - keyCount) // the first keys existed before
	b.report.AddMetric(memoryName, "MiB", sys, (after-before)/added*1e6/(1<<20))

	if sys.IsKith() && b.filter.MatchAny(snapshotName, stallName, baselineName) {
		if err := b.snapshot(sys, leader); err != nil {
			return err
		}
	}
	if !b.filter.MatchAny(restartName) {
		return nil
	}
	victim := c.Follower(leader)
	took, err := c.Restart(victim, leader)
	if err != nil {
		return err
	}
	b.report.AddMetric(restartName, "ms", sys, harness.Milliseconds(took))
	return nil
}

// snapshot writes keys through the leader until it makes a snapshot.
func (b *bench) snapshot(sys *harness.System, leader int) error {
	q := &snapshotJob{Node: leader, Callers: harness.CPUCallers, Limit: snapshotLimit}
	var made snapshotResult
	if err := sys.Worker(leader).Call(q.Limit+harness.DrainTimeout, "snapshot", q, &made); err != nil {
		return err
	}
	b.report.AddMetric(snapshotName, "ms", sys, harness.Milliseconds(made.Took))
	b.report.AddMetric(stallName, "ms", sys, harness.Milliseconds(made.Worst))
	b.report.AddMetric(baselineName, "ms", sys, harness.Milliseconds(made.Baseline))
	return nil
}
