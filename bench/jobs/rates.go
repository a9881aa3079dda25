package main

import (
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	mostSlots   = 256
	addCallers  = 64
	arrivalRate = 200 // per second

	// callLimit is how long a measurement may take beyond its window.
	callLimit = 2 * time.Minute

	addsName = "adds"
	delayP50 = "add to start, p50"
	delayP99 = "add to start, p99"
)

// backlog is a kind of job whose rate is measured.
type backlog struct {
	name   string
	slots  []int
	sleep  time.Duration
	writes bool // only kith has such jobs
}

var backlogs = []backlog{
	{name: "empty jobs", slots: []int{1, 16, mostSlots}},
	{name: "jobs of 10 ms", slots: []int{16, mostSlots}, sleep: 10 * time.Millisecond},
	{name: "jobs with a write", slots: []int{16}, writes: true},
}

// step is one measurement in the process of a worker.
type step func(worker *harness.Child) error

func (b *bench) measureRounds() error {
	for round := range b.Rounds {
		for _, sys := range harness.InTurns(round, b.systems) {
			steps := b.steps(sys, round)
			if len(steps) == 0 {
				continue
			}

			harness.Progress("round %d of %d: %s", round+1, b.Rounds, sys.Name)
			err := b.withSite(sys, 1, func(s *site) error {
				for _, step := range steps {
					if err := step(s.workers[0]); err != nil {
						return err
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// steps returns the selected measurements. The last one may leave jobs in the queue.
func (b *bench) steps(sys *harness.System, round int) (steps []step) {
	if b.filter.MatchAny(delayP50, delayP99) {
		steps = append(steps, func(w *harness.Child) error { return b.measureDelay(w, sys, round) })
	}
	for _, kind := range backlogs {
		for _, slots := range kind.slots {
			if c := (harness.Case{System: sys, Op: kind.name, Callers: slots}); b.filter.MatchCase(c) && (sys.Embedded || !kind.writes) {
				steps = append(steps, func(w *harness.Child) error { return b.measureBacklog(w, c, kind) })
			}
		}
	}
	if c := (harness.Case{System: sys, Op: addsName, Callers: addCallers}); b.filter.MatchCase(c) {
		steps = append(steps, func(w *harness.Child) error { return b.measureAdds(w, c) })
	}
	return steps
}

func (b *bench) measureDelay(worker *harness.Child, sys *harness.System, round int) error {
	arrivals := harness.Arrivals{Rate: arrivalRate, Seed: uint64(round), Warmup: b.Warmup, Window: 2 * b.Window}
	var s harness.Sample
	if err := worker.Call(arrivals.Window+callLimit, "delay", delay{arrivals, 16}, &s); err != nil {
		return err
	}
	b.report.AddMetric(delayP50, "ms", sys, harness.Milliseconds(s.P50()))
	b.report.AddMetric(delayP99, "ms", sys, harness.Milliseconds(s.P99()))
	return nil
}

// measureBacklog takes the size of the backlog from the last rate of the case. The first one comes from
// a short trial.
func (b *bench) measureBacklog(worker *harness.Child, c harness.Case, kind backlog) error {
	least := 100 + 4*c.Callers
	if b.rates[c] == 0 {
		if _, err := b.workOff(worker, c, kind, least); err != nil {
			return err
		}
	}
	count := max(int(b.rates[c]*b.Window.Seconds()), least)
	result, err := b.workOff(worker, c, kind, count)
	if err != nil {
		return err
	}

	harness.Progress("  %s: %.0f/s", rateName(c, ""), b.rates[c])
	s := &harness.Sample{Elapsed: result.Elapsed}
	s.Latency.Add(0, uint64(count)) // only the number is known
	b.report.Add(c, s)
	if c.System.IsKith() {
		b.report.AddMetric("transactions per job, "+rateName(c, ""), "", c.System, float64(result.Transactions)/float64(warmupJobs+count))
	}
	return nil
}

func (b *bench) workOff(worker *harness.Child, c harness.Case, kind backlog, count int) (result workedOff, err error) {
	if err := worker.Call(harness.FillTimeout, "fill", fill{warmupJobs + count, kind.writes}, nil); err != nil {
		return result, err
	}
	err = worker.Call(b.Window+callLimit, "workOff", workOff{warmupJobs + count, c.Callers, kind.sleep}, &result)
	b.rates[c] = float64(count) / result.Elapsed.Seconds()
	return result, err
}

func (b *bench) measureAdds(worker *harness.Child, c harness.Case) error {
	s := new(harness.Sample)
	loop := harness.Loop{Callers: c.Callers, Warmup: b.Warmup, Window: b.Window}
	if err := worker.Call(b.Window+callLimit, "adds", adds{loop}, s); err != nil {
		return err
	}
	b.report.Add(c, s)
	return nil
}
