package main

import "github.com/kith-go/kith/bench/harness"

// appendCallers is the number of callers that append.
const appendCallers = 64

// appendCase is one side of a comparison of appends.
type appendCase struct {
	name    string
	system  *harness.System
	cluster *cluster
	job     appendJob
}

// appendRates compares appends with fenced puts of the same events, and requests with appends. With
// -against it compares each with the other build instead.
func (b *bench) appendRates(sys *harness.System, c *cluster) error {
	if b.against != "" {
		return b.withState(&harness.System{Name: harness.Baseline}, func(baseline *harness.System, other *cluster) error {
			return b.measureAppends([]appendCase{
				{appendsName, sys, c, appendJob{}},
				{appendsName, baseline, other, appendJob{}},
				{spreadName, sys, c, appendJob{Spread: true}},
				{spreadName, baseline, other, appendJob{Spread: true}},
				{requestsName, sys, c, appendJob{Requests: true}},
				{requestsName, baseline, other, appendJob{Requests: true}},
			})
		})
	}

	puts, plain := &harness.System{Name: "puts"}, &harness.System{Name: "plain"}
	sameKeys := &harness.System{Name: "same-keys"}
	return b.measureAppends([]appendCase{
		{appendsName, sys, c, appendJob{}},
		{appendsName, puts, c, appendJob{Puts: true}},
		{spreadName, sys, c, appendJob{Spread: true}},
		{spreadName, puts, c, appendJob{Spread: true, Puts: true}},
		{spreadName, sameKeys, c, appendJob{Spread: true, Puts: true, SameKeys: true}},
		{requestsName, sys, c, appendJob{Requests: true}},
		{requestsName, plain, c, appendJob{}},
	})
}

// measureAppends measures the selected cases in turns.
func (b *bench) measureAppends(cases []appendCase) error {
	for round := range b.Rounds {
		harness.Progress("%s, round %d of %d", appendsName, round+1, b.Rounds)
		for _, m := range harness.InTurns(round, cases) {
			if !b.selected(m.name) {
				continue
			}

			follower, err := m.cluster.victim(0) // the leader would save a hop
			if err != nil {
				return err
			}

			m.job.Loop = harness.Loop{Callers: appendCallers, Warmup: b.Warmup, Window: b.Window, PIDs: m.cluster.pids()}
			sample := new(harness.Sample)
			if err := m.cluster.call(follower, "append", m.job, sample); err != nil {
				return err
			}
			b.report.Add(harness.Case{System: m.system, Op: m.name, Callers: appendCallers}, sample)
		}
	}
	return nil
}
