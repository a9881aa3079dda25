package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the events.
const (
	killEvent    = "kill"
	joinEvent    = "join"
	pauseEvent   = "pause"
	restartEvent = "rolling restart"
)

// ownerKilled is the name of the time from a kill until all shards are served again.
const ownerKilled = "owner killed"

// loadWarmup is how long calls run before an event, so that connections are open.
const loadWarmup = 200 * time.Millisecond

// events measures all events with one system.
func (b *bench) events(sys *harness.System) error {
	kills := b.Kills
	if sys.Name == "ring" { // which needs half a minute for each
		kills = min(kills, 1)
	}
	if !b.selected(ownerKilled) && !b.selected(killEvent) && !b.selected(joinEvent) {
		kills = 0
	}
	pause := b.selected(pauseEvent) && !(b.Quick && sys.Name == "ring")

	// The ring needs up to a minute for a pause, and mostly waits. A second ring does that during the
	// kill of the first one.
	var pausing sync.WaitGroup
	var pauseErr error
	if pause && sys.Name == "ring" {
		pause = false
		pausing.Go(func() { pauseErr = b.withWorkers(sys, b.pause) })
	}

	var steps []step
	for n := range kills {
		steps = append(steps, func(sys *harness.System, c *cluster) error { return b.killAndJoin(sys, c, n, pausing.Wait) })
	}
	if pause {
		steps = append(steps, b.pause)
	}
	if b.selected(restartEvent) {
		steps = append(steps, b.rollingRestart)
	}

	err := b.withWorkers(sys, steps...)
	pausing.Wait()
	return errors.Join(err, pauseErr)
}

// step is a measurement with a running cluster.
type step func(*harness.System, *cluster) error

// withWorkers starts a cluster, and runs the steps when its workers have their shards.
func (b *bench) withWorkers(sys *harness.System, steps ...step) error {
	return b.withSome(sys, allWorkers, workJob{}, steps...)
}

// withSome is withWorkers for these workers, with the options in job.
func (b *bench) withSome(sys *harness.System, these workerSet, job workJob, steps ...step) error {
	if len(steps) == 0 {
		return nil
	}

	harness.Progress("starting %s with %d shards", sys.Name, b.shards)
	c, err := b.startCluster(sys.Name, b.shards)
	defer c.close()
	if err != nil {
		return err
	}

	c.job = job
	if err := c.work(these); err != nil {
		return err
	}
	if err := c.settle(); err != nil {
		return err
	}

	for _, measure := range steps {
		if err := measure(sys, c); err != nil {
			return err
		}
	}
	return nil
}

// killAndJoin kills the n-th victim, and starts it again when the others have its shards and
// awaitQuiet has returned.
func (b *bench) killAndJoin(sys *harness.System, c *cluster, n int, awaitQuiet func()) error {
	victim, took, err := b.killOwner(sys, c, killEvent, n)
	if err != nil {
		return err
	}

	for _, name := range b.ownerKilledNames(sys) {
		b.addMetric(name, "ms", sys, harness.Milliseconds(took))
	}

	awaitQuiet()
	_, err = b.observe(sys, c, joinEvent, 0, func() error { return c.restart(victim) })
	return err
}

// killOwner observes the kill of the n-th victim. It returns the time until all shards are served.
func (b *bench) killOwner(sys *harness.System, c *cluster, event string, n int) (victim int, took time.Duration, err error) {
	if victim, err = c.victim(n); err != nil {
		return 0, 0, err
	}

	var at time.Time
	s, err := b.observe(sys, c, event, 1<<victim, func() error {
		at = time.Now()
		return c.kill(victim)
	})
	return victim, s.served.Sub(at), err
}

// ownerKilledNames returns the names of the comparisons in which a system takes part.
func (b *bench) ownerKilledNames(sys *harness.System) []string {
	var names []string
	for _, rival := range b.Systems {
		if rival != "kith" && (sys.IsKith() || sys.Name == rival) {
			names = append(names, ownerKilled+" vs "+rival)
		}
	}

	if names == nil {
		return []string{ownerKilled}
	}
	return names
}

// pause pauses a worker until the others have its shards.
func (b *bench) pause(sys *harness.System, c *cluster) error {
	victim, err := c.victim(b.Kills) // another one: kith delays a node that fails repeatedly
	if err != nil {
		return err
	}

	_, err = b.observe(sys, c, pauseEvent, 1<<victim, func() error {
		if err := c.pause(victim); err != nil {
			return err
		}
		return errors.Join(c.settle(), c.resume(victim))
	})
	return err
}

// rollingRestart restarts one worker after the other. Each waits until the former has its shards.
func (b *bench) rollingRestart(sys *harness.System, c *cluster) error {
	_, err := b.observe(sys, c, restartEvent, 0, func() error {
		for w := range workers {
			if err := c.stop(w); err != nil {
				return err
			}
			if err := c.restart(w); err != nil {
				return err
			}
			if err := errors.Join(c.call(w, "load", loadJob{Rate: b.rate}, nil), c.settle()); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

// observe causes an event under load, waits until the shards have settled, and adds the figures to
// the report. Failed calls that the victims have made do not count.
func (b *bench) observe(sys *harness.System, c *cluster, event string, victims workerSet, cause func() error) (summary, error) {
	if err := each(c.working, func(w int) error { return c.call(w, "load", loadJob{Rate: b.rate}, nil) }); err != nil {
		return summary{}, err
	}
	time.Sleep(loadWarmup)
	if err := c.settle(); err != nil {
		return summary{}, err
	}

	before, began := c.owners.clone(), time.Now()
	c.records = nil
	if err := cause(); err != nil {
		return summary{}, err
	}
	if err := c.settle(); err != nil {
		return summary{}, err
	}
	if err := c.endLoad(); err != nil {
		return summary{}, err
	}

	s, failed := summarize(before, c.records), 0
	for w, n := range s.failed {
		if victims&(1<<w) == 0 {
			failed += n
		}
	}
	fewest, most := c.owners.extremes(c.working)

	harness.Progress("%s, %s: over after %s; two owners for %s, none for %s, %d failed calls, %d moves, %d to %d shards each",
		sys.Name, event, harness.FormatDuration(s.changed.Sub(began)), harness.FormatDuration(s.twoOwners),
		harness.FormatDuration(s.noOwner), failed, s.moves, fewest, most)
	b.addMetric(event+", time with two owners", "ms", sys, harness.Milliseconds(s.twoOwners))
	b.addMetric(event+", time with no owner", "ms", sys, harness.Milliseconds(s.noOwner))
	b.addMetric(event+", failed calls", "", sys, float64(failed))
	b.addMetric(event+", moves", "", sys, float64(s.moves))
	b.addMetric(event+", spread", "", sys, float64(most-fewest))
	return s, nil
}

// endLoad waits for the calls in progress, and reads their records. It fails if no call has
// succeeded, because then the count of failures says nothing about the event.
func (c *cluster) endLoad() error {
	var succeeded [workers]int
	err := each(c.working, func(w int) error { return c.call(w, "load", loadJob{}, &succeeded[w]) })
	if err == nil && slices.Max(succeeded[:]) == 0 {
		err = fmt.Errorf("%s: no call has succeeded; the logs of the workers say why", c.system)
	}
	return cmp.Or(err, c.read())
}
