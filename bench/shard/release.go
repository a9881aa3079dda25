package main

import (
	"errors"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// errBadRelease is what the function of a failing worker returns.
var errBadRelease = errors.New("bad release")

// releaseName is the name of the figures of a bad release.
const releaseName = "bad release"

const (
	// goodWorkers make the calls. badWorkers get the release.
	goodWorkers, badWorkers workerSet = 0b00111, 0b11000

	// releaseGrace is how long a system has to notice the release. The calls run for twice as long.
	releaseGrace = 10 * time.Second
)

// badRelease restarts two of five workers with a function that fails for every shard.
func (b *bench) badRelease(sys *harness.System) error {
	if !b.selected(releaseName) {
		return nil
	}
	return b.withSome(sys, goodWorkers|badWorkers, workJob{}, b.releaseUnderLoad)
}

func (b *bench) releaseUnderLoad(sys *harness.System, c *cluster) error {
	grace := releaseGrace
	if b.Quick {
		grace /= 10
	}

	if err := each(goodWorkers, func(w int) error { return c.call(w, "load", loadJob{Rate: b.rate}, nil) }); err != nil {
		return err
	}
	time.Sleep(loadWarmup)

	began := time.Now()
	c.records, c.job.Fails = nil, true
	for w := range workers {
		if badWorkers&(1<<w) == 0 {
			continue
		}
		if err := c.stop(w); err != nil {
			return err
		}
		if err := c.restart(w); err != nil {
			return err
		}
	}

	time.Sleep(2 * grace)
	if err := c.endLoad(); err != nil {
		return err
	}

	all, late := 0, 0
	for _, r := range c.records {
		if r.kind == callFailed {
			all++
			if r.at.Sub(began) > grace {
				late++
			}
		}
	}

	harness.Progress("%s, %s: %d failed calls, %d of them after %v", sys.Name, releaseName, all, late, grace)
	b.addMetric(releaseName+", failed calls after 10 s", "", sys, float64(late))
	b.addMetric(releaseName+", failed calls", "", sys, float64(all))
	return nil
}
