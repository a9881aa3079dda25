package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// measureRates compares the systems in closed loops.
func (b *bench) measureRates() error {
	all := []operation{refusedCalls, allowedCalls, sessionLoads, sessionWrites, sessionTouches}
	operations := slices.DeleteFunc(all, func(op operation) bool {
		return !b.filter.Match(rateName(harness.Case{Op: string(op), Callers: callers}, ""))
	})
	if len(operations) == 0 {
		return nil
	}

	var systems []*harness.System
	for _, sys := range b.systems {
		if err := b.prepare(sys); err != nil {
			return err
		}
		systems = append(systems, sys)
		if sys.IsKith() {
			systems = append(systems, &harness.System{Name: followerName, Embedded: true, Cluster: sys.Cluster})
		}
	}

	for _, op := range operations {
		cases := func(sys *harness.System) []harness.Case {
			if sys.Name == redisserver.Durable && !op.writes() {
				return nil
			}
			return []harness.Case{{System: sys, Op: string(op), Callers: callers}}
		}
		if err := b.report.MeasureRounds(b.Rounds, systems, cases, b.sample); err != nil {
			return err
		}
	}
	return nil
}

// prepare starts the cluster of a system, creates the sessions, and pauses it.
func (b *bench) prepare(sys *harness.System) error {
	harness.Progress("starting %s", sys.Name)
	c, leader, err := b.start(sys)
	if err != nil {
		return err
	}

	sys.Cluster = c
	err = c.Worker(leader).Call(harness.FillTimeout, "fill", fillJob{Item: sessionItem, To: population}, nil)
	return errors.Join(err, c.Pause())
}

// sample measures one round of a case.
func (b *bench) sample(c harness.Case) (*harness.Sample, error) {
	role := harness.Leader
	if c.System.Name == followerName {
		role = harness.Follower
	}

	warmup := b.Warmup
	if c.System.Name == redisserver.Durable {
		warmup += redisserver.AckInterval
	}

	job := loadJob{
		Loop: harness.Loop{Callers: c.Callers, Warmup: warmup, Window: b.Window, PIDs: c.System.PIDs()},
		Op:   operation(c.Op),
	}
	var sample *harness.Sample
	err := c.System.WithStableLeader(role, func(node int) error {
		sample = new(harness.Sample)
		if err := c.System.Worker(node).Call(warmup+b.Window+2*harness.DrainTimeout, "load", job, sample); err != nil {
			return err
		}
		if sample.Failed > 0 {
			return fmt.Errorf("%s: %d %s have failed, the first with: %s", c.System.Name, sample.Failed, c.Op, sample.Error)
		}
		return nil
	})
	return sample, err
}
