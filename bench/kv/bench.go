package main

import (
	"errors"
	"fmt"
	"io"

	"github.com/kith-go/kith/bench/harness"
)

// allSystems lists the systems in the order in which they are measured.
var allSystems = []string{"kith", "etcd", "nats"}

// bench is one run of the benchmark.
type bench struct {
	*options
	supervisor *harness.Supervisor
	report     *harness.Report
	dir        string
	systems    []*harness.System
	filter     harness.Filter
}

func (b *bench) run(w io.Writer) error {
	software := []string{"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3"),
		"nats-server " + harness.ModuleVersion("github.com/nats-io/nats-server/v2")}
	what := fmt.Sprintf(`each system: %d processes on loopback, fsync before acknowledgement, %d-byte values, %d keys;
%v measured after %v of warm-up, median of %d rounds; other systems are paused meanwhile`,
		harness.ClusterSize, valueSize, keyCount, b.Window, b.Warmup, b.Rounds)
	if err := harness.Describe(w, b.Dir, software, what); err != nil {
		return err
	}
	if err := harness.PrintLimit(w, b.dir); err != nil {
		return err
	}

	// Print the results even if a later measurement has failed.
	return errors.Join(b.measure(), b.report.Print(w))
}

func (b *bench) measure() error {
	for _, step := range []func() error{b.startAll, b.measureGrid, b.measureKills, b.measureWatchers, b.measureCrowds, b.measureExtra} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts all systems, writes the keys, and pauses them.
func (b *bench) startAll() error {
	for _, system := range b.Systems {
		harness.Progress("starting %s", system)
		c, err := harness.StartCluster(b.supervisor, harness.ClusterConfig{System: system, Dir: b.dir, Profile: b.Profile, Conns: b.Conns,
			Embedded: system == "kith", LoadGenerator: true})
		if err != nil {
			return err
		}
		sys := &harness.System{Name: system, Cluster: c}
		b.systems = append(b.systems, sys)
		if sys.IsKith() {
			sys.Embedded = true
			b.systems = append(b.systems, &harness.System{Name: system, Path: " over HTTP", Cluster: c})
		}
		if err := b.fill(sys, keyCount); err != nil {
			return err
		}
		if err := c.Pause(); err != nil {
			return err
		}
	}
	b.filter = harness.Filter{Only: b.Only, Name: harness.RateName}
	for _, sys := range b.systems {
		if sys.IsKith() {
			b.filter.Paths = append(b.filter.Paths, sys.Path)
		}
	}
	return nil
}

// fill writes the first n keys.
func (b *bench) fill(sys *harness.System, n int) error {
	return sys.Worker(0).Call(harness.FillTimeout, "fill", fillJob{Keys: n}, nil)
}

// measureGrid measures all cases.
func (b *bench) measureGrid() error {
	for _, g := range grid {
		err := b.report.MeasureRounds(b.Rounds, b.systems, func(sys *harness.System) (cases []harness.Case) {
			for _, n := range b.callers {
				c := harness.Case{System: sys, Op: string(g.op), Variant: g.at, Callers: n}
				if !unsupported(sys, g.op) && b.filter.MatchCase(c) {
					cases = append(cases, c)
				}
			}
			return cases
		}, b.sample)
		if err != nil {
			return err
		}
	}
	return nil
}

// sample measures one case.
func (b *bench) sample(m harness.Case) (*harness.Sample, error) {
	var s harness.Sample
	err := m.System.WithStableLeader(m.Variant, func(node int) error {
		l := &loadJob{Loop: harness.Loop{Callers: m.Callers, Warmup: b.Warmup, Window: b.Window, PIDs: m.System.PIDs()},
			Op: operation(m.Op), Node: node}
		return m.System.Worker(node).Call(b.Warmup+b.Window+2*harness.DrainTimeout, "load", l, &s)
	})
	return &s, err
}

// measureKills kills the leaders of the systems, which alternate.
func (b *bench) measureKills() error {
	for round := range b.Kills {
		for _, sys := range b.systems {
			if !wantKills(b.filter, sys) {
				continue
			}
			o, err := b.killOnce(sys)
			if err != nil {
				return err
			}
			harness.Progress("leader killed, round %d of %d: %s%s %s, %d writes failed",
				round+1, b.Kills, sys.Name, sys.Path, harness.FormatDuration(o.Elapsed), o.Failed)
			b.report.AddMetric(killName(""), "ms", sys, harness.Milliseconds(o.Elapsed))
		}
	}
	return nil
}
