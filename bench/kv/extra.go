package main

import (
	"errors"
	"slices"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The metrics of -extra.
const (
	memoryName  = "memory per million keys in one server"
	restartName = "restart of a killed server with a million keys"
	// These exist for kith only.
	catchUpName  = "catch-up of an empty server with a million keys"
	snapshotName = "snapshot of a million keys"
	stallName    = "worst put during a snapshot of a million keys"
	baselineName = "worst put before and after it"
)

// amongMillion is the variant of puts that use all those keys. The leader serves its callers.
const amongMillion harness.Variant = "among a million keys"

// snapshotLimit limits how long puts continue until the log is long enough for a snapshot.
const snapshotLimit = 2 * time.Minute

// measureExtra measures the costs of a million keys.
func (b *bench) measureExtra() error {
	if !b.extra {
		return nil
	}

	// kith over HTTP has the same servers as kith.
	systems := slices.DeleteFunc(slices.Clone(b.systems), func(sys *harness.System) bool {
		return isLibrary(sys.Name) || sys.Path != "" || !b.needsManyKeys(sys)
	})
	for _, sys := range systems {
		if err := sys.Cluster.Resume(); err != nil {
			return err
		}
		if err := errors.Join(b.manyKeys(sys), sys.Cluster.Pause()); err != nil {
			return err
		}
	}

	builds := b.systemsNamed("kith", harness.Baseline)
	if b.filter.Match(collectionName) {
		if err := b.inTurns(builds, b.collection); err != nil {
			return err
		}
	}
	if err := b.report.MeasureRounds(b.Rounds, systems, b.putsAmongMillion, b.sample); err != nil {
		return err
	}
	if b.filter.Match(catchUpName) {
		return b.inTurns(builds, b.catchUp)
	}
	return nil
}

// withOrder returns the name of a metric that depends on the order in which the keys were written.
func (b *bench) withOrder(name string) string {
	if b.shuffle {
		return name + ", written in random order"
	}
	return name
}

// needsManyKeys reports whether a selected metric needs a million keys in sys.
func (b *bench) needsManyKeys(sys *harness.System) bool {
	return b.filter.MatchAny(memoryName, restartName) || len(b.putsAmongMillion(sys)) > 0 ||
		sys.Embedded && b.filter.MatchAny(collectionName, catchUpName) ||
		sys.IsKith() && b.filter.MatchAny(snapshotName, stallName, baselineName)
}

// putsAmongMillion returns that case, if it is selected.
func (b *bench) putsAmongMillion(sys *harness.System) []harness.Case {
	c := harness.Case{System: sys, Op: string(puts), Variant: amongMillion, Callers: harness.CPUCallers}
	if !b.filter.MatchCase(c) {
		return nil
	}
	return []harness.Case{c}
}

// catchUp replaces a follower by a server without state, and measures until that has all keys.
func (b *bench) catchUp(sys *harness.System, round int) error {
	harness.Progress("catch-up, round %d of %d: %s", round+1, b.Rounds, sys.Name)
	c := sys.Cluster
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	victim := c.Follower(leader)
	if err := c.Lose(victim); err != nil {
		return err
	}

	start := time.Now()
	if err := c.Replace(victim); err != nil {
		return err
	}
	if err := c.Servers[victim].Ready(harness.FillTimeout); err != nil {
		return err
	}
	if err := c.CaughtUp(victim, leader); err != nil {
		return err
	}
	b.report.AddMetric(catchUpName, "ms", sys, harness.Milliseconds(time.Since(start)))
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
	b.report.AddMetric(b.withOrder(memoryName), "MiB", sys, (after-before)/added*1e6/(1<<20))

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
