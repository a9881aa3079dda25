package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// allSystems lists the systems in the order in which they are measured.
var allSystems = []string{"kith", dragonboatName, hashicorpName, "etcd", "nats", redisserver.Durable, redisserver.Defaults}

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
		"nats-server " + harness.ModuleVersion("github.com/nats-io/nats-server/v2"),
		"dragonboat " + harness.ModuleVersion("github.com/lni/dragonboat/v4"),
		"hashicorp/raft " + harness.ModuleVersion("github.com/hashicorp/raft")}
	if _, version := redisserver.Find(); version != "" && slices.ContainsFunc(b.Systems, redisserver.Is) {
		software = append(software, "Redis "+version)
	}
	what := fmt.Sprintf(`each system: %d processes on loopback, fsync before acknowledgement, %d-byte values, %d keys;
%v measured after %v of warm-up, median of %d rounds; other systems are paused meanwhile`,
		harness.ClusterSize, valueSize, keyCount, b.Window, b.Warmup, b.Rounds)
	if err := harness.Describe(w, b.Dir, software, what); err != nil {
		return err
	}
	limit, err := harness.PrintLimit(w, b.dir)
	if err != nil {
		return err
	}

	// Print the results even if a later measurement has failed.
	err = errors.Join(b.measure(), b.report.Print(w))
	b.compareWithLimit(w, limit)
	return err
}

// compareWithLimit prints the puts of one caller beside those that the machine allows.
func (b *bench) compareWithLimit(w io.Writer, limit harness.Limit) {
	for _, sys := range b.systems {
		rate := b.report.Rate(harness.Case{System: sys, Op: string(puts), Variant: harness.Leader, Callers: 1})
		if sys.IsKith() && sys.Embedded && rate > 0 {
			fmt.Fprintf(w, "puts of one caller: kith %.0f/s limit %.0f/s ratio %.2f\n", rate, limit.Rate(), rate/limit.Rate())
		}
	}
}

func (b *bench) measure() error {
	for _, step := range []func() error{
		b.startAll, b.measureIdle, b.measureSessionKeys, b.measureGrid, b.measureUpdates, b.measureAdds, b.measureAllocations,
		b.measureZones, b.measureSlowDisk, b.measureKills, b.measureWatchers, b.measureCrowds, b.measureExtra,
		b.measureBulk,
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts all systems, writes the keys, and pauses them.
func (b *bench) startAll() error {
	names := b.Systems
	if b.against != "" {
		names = slices.Insert(slices.Clone(names), 1, harness.Baseline)
	}
	for _, name := range names {
		if redisserver.Is(name) {
			continue // see measureAdds
		}
		sys, err := b.start(name, b.dir, 0)
		if err != nil {
			return err
		}
		b.systems = append(b.systems, sys)
		if sys.Cluster.System == "kith" {
			b.systems = append(b.systems, &harness.System{Name: name, Path: " over HTTP", Cluster: sys.Cluster})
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

// start starts one system, writes the keys, and pauses it.
func (b *bench) start(name, dir string, roundTrip time.Duration) (*harness.System, error) {
	harness.Progress("starting %s", name)
	cfg := harness.ClusterConfig{
		System:        name,
		Dir:           filepath.Join(dir, name),
		RoundTrip:     roundTrip,
		Profile:       b.Profile,
		Conns:         b.Conns,
		LoadGenerator: !isLibrary(name),
	}
	if name == harness.Baseline {
		cfg.System, cfg.Program, cfg.Profile = "kith", b.against, ""
	}
	cfg.Embedded = cfg.System == "kith" || isLibrary(name)

	c, err := harness.StartCluster(b.supervisor, cfg)
	if err != nil {
		return nil, err
	}
	sys := &harness.System{Name: name, Embedded: cfg.Embedded, Cluster: c}
	if err := b.fill(sys, keyCount); err != nil {
		return nil, err
	}
	return sys, c.Pause()
}

// systemsNamed returns the running systems with these names, one for each cluster.
func (b *bench) systemsNamed(names ...string) []*harness.System {
	return slices.DeleteFunc(slices.Clone(b.systems), func(sys *harness.System) bool {
		return sys.Path != "" || !slices.Contains(names, sys.Name)
	})
}

// inTurns calls measure for each system in each round. Only that system runs meanwhile.
func (b *bench) inTurns(systems []*harness.System, measure func(sys *harness.System, round int) error) error {
	for round := range b.Rounds {
		for _, sys := range harness.InTurns(round, systems) {
			if err := sys.Cluster.Resume(); err != nil {
				return err
			}
			if err := errors.Join(measure(sys, round), sys.Cluster.Pause()); err != nil {
				return err
			}
		}
	}
	return nil
}

// fill writes the first n keys.
func (b *bench) fill(sys *harness.System, n int) error {
	leader, err := sys.Cluster.Leader()
	if err != nil {
		return err
	}
	return sys.Worker(leader).Call(harness.FillTimeout, "fill", fillJob{Node: leader, Keys: n, Shuffle: b.shuffle}, nil)
}

// measureGrid measures all cases.
func (b *bench) measureGrid() error {
	for _, g := range grid {
		err := b.report.MeasureRounds(b.Rounds, b.systems, func(sys *harness.System) (cases []harness.Case) {
			for _, n := range b.callers {
				c := harness.Case{System: sys, Op: string(g.op), Variant: g.at, Callers: n}
				if supports(sys, g.op, g.at) && b.filter.MatchCase(c) {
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

// sample measures one case. It fails if no operation completes, because that gives no ratio.
func (b *bench) sample(m harness.Case) (*harness.Sample, error) {
	warmup := b.Warmup
	if m.System.Name == redisserver.Durable {
		warmup += redisserver.AckInterval
	}

	var s harness.Sample
	err := m.System.WithStableLeader(m.Variant, func(node int) error {
		l := &loadJob{Loop: harness.Loop{Callers: m.Callers, Warmup: warmup, Window: b.Window, PIDs: m.System.PIDs()},
			Op: operation(m.Op), Node: node}
		if m.Variant == amongMillion {
			l.Keys = b.million
		}
		return m.System.Worker(node).Call(warmup+b.Window+2*harness.DrainTimeout, "load", l, &s)
	})
	if err == nil && s.Done() == 0 {
		err = fmt.Errorf("%s%s has completed no %s in %v: raise -time", m.System.Name, m.System.Path, m.Op, b.Window)
	}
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
