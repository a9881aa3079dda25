package main

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const zookeeper = "zookeeper"

// allSystems lists the systems in the order in which they are measured.
var allSystems = []string{"kith", "etcd", zookeeper}

// bench is one run of the benchmark.
type bench struct {
	*options
	supervisor *harness.Supervisor
	report     *harness.Report
	dir        string
	systems    []*harness.System
	filter     harness.Filter
	killed     int // kills so far, which number the locks
}

func (b *bench) run(w io.Writer) error {
	if err := b.describe(w); err != nil {
		return err
	}
	if _, err := harness.PrintLimit(w, b.dir); err != nil {
		return err
	}

	// Print the results even if a later measurement has failed.
	return errors.Join(b.measure(), b.report.Print(w))
}

// describe prints the conditions. It removes ZooKeeper from the systems if that is not installed.
func (b *bench) describe(w io.Writer) error {
	software := []string{"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3")}
	missing := ""
	if slices.Contains(b.Systems, zookeeper) {
		version, err := findZookeeper()
		if err == nil {
			software = append(software, version)
		} else {
			missing = fmt.Sprintf("\nwithout ZooKeeper, which is not installed: %v", err)
			b.Systems = slices.DeleteFunc(slices.Clone(b.Systems), func(s string) bool { return s == zookeeper })
		}
	}
	return harness.Describe(w, b.Dir, software, fmt.Sprintf(`each system: %d processes on loopback, fsync before acknowledgement;
locks of their own %v after %v of warm-up, one lock %v, median of %d rounds; other systems are paused meanwhile%s`,
		harness.ClusterSize, b.Window, b.Warmup, b.window(oneLock), b.Rounds, missing))
}

func (b *bench) measure() error {
	for _, step := range []func() error{b.startAll, b.warmUp, b.measureGrid, b.measureKills, b.measureLoadedKills, b.measureSilence, b.measureSaturation, b.measureGroups} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// startAll starts all systems and pauses them.
func (b *bench) startAll() error {
	names := b.Systems
	if b.against != "" {
		names = append(slices.Clone(names), harness.Baseline)
	}

	for _, system := range names {
		sys, err := b.start(system, b.dir, false)
		if err != nil {
			return err
		}
		b.systems = append(b.systems, sys)
	}
	return nil
}

// start starts one system with its state in dir, and pauses it. For fast, see harness.Spec.
func (b *bench) start(system, dir string, fast bool) (*harness.System, error) {
	harness.Progress("starting %s", system)
	cfg := harness.ClusterConfig{System: system, Dir: dir, Profile: b.Profile, Conns: b.Conns, LoadGenerator: true, Fast: fast}
	switch system {
	case "kith":
		cfg.Embedded, cfg.LoadGenerator = true, false
	case harness.Baseline:
		cfg = harness.ClusterConfig{System: "kith", Dir: filepath.Join(dir, system), Embedded: true, Program: b.against}
	case zookeeper:
		cfg.Command = zookeeperCommand
	}

	c, err := harness.StartCluster(b.supervisor, cfg)
	if err != nil {
		return nil, err
	}
	return &harness.System{Name: system, Embedded: cfg.Embedded, Cluster: c}, c.Pause()
}

// jvmWarmUp is the least time for which each of ZooKeeper's servers is warmed up.
const jvmWarmUp = 5 * time.Second

// warmUp runs a short load on each system, so that the JVM has compiled ZooKeeper's code.
func (b *bench) warmUp() error {
	for _, sys := range b.systems {
		harness.Progress("warming up %s", sys.Name)
		if err := sys.Cluster.Resume(); err != nil {
			return err
		}
		m := harness.Case{System: sys, Op: ownLock, Variant: harness.Leader, Callers: 16}
		window := b.Window
		if sys.Name == zookeeper && !b.Quick {
			window = max(window, jvmWarmUp)
		}
		for node := range harness.ClusterSize {
			if _, err := b.runLoad(m, targets(m, node), window); err != nil {
				return err
			}
		}
		if err := sys.Cluster.Pause(); err != nil {
			return err
		}
	}
	return nil
}

// measureGrid measures all cases.
func (b *bench) measureGrid() error {
	for _, g := range grid(b.options) {
		err := b.report.MeasureRounds(b.Rounds, b.systems, func(sys *harness.System) (cases []harness.Case) {
			for _, n := range g.callers {
				c := harness.Case{System: sys, Op: g.op, Variant: g.at, Callers: n}
				if b.filter.MatchCase(c) || c.Op == oneLock && b.filter.Match(grantsName(n)) {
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

// window returns the duration of a measurement. It is longer for contended locks, because other
// systems hand them over only a hundred times a second.
func (b *bench) window(op string) time.Duration {
	if op == oneLock {
		return 2 * b.Window
	}
	return b.Window
}

// sample measures one case.
func (b *bench) sample(m harness.Case) (s *harness.Sample, err error) {
	err = m.System.WithStableLeader(m.Variant, func(node int) (err error) {
		s, err = b.runLoad(m, targets(m, node), b.window(m.Op))
		return err
	})
	if err == nil && m.Op == oneLock {
		b.report.AddMetric(grantsName(m.Callers), "", m.System, float64(slices.Max(s.PerCaller))/float64(slices.Min(s.PerCaller)))
	}
	return s, err
}

// targets returns a target for each caller: either a lock of its own at node, or the same lock,
// with the callers spread over all nodes.
func targets(m harness.Case, node int) (all []target) {
	for i := range m.Callers {
		t := target{node, fmt.Sprintf("own-%d-%d", node, i)}
		if m.Op == oneLock {
			t = target{(node + i) % harness.ClusterSize, fmt.Sprintf("one-%d", m.Callers)}
		}
		all = append(all, t)
	}
	return all
}

// startDelay is the time for all processes to prepare their part of a load.
const startDelay = 200 * time.Millisecond

// runLoad runs a load in all processes that take part, at the same time.
func (b *bench) runLoad(m harness.Case, all []target, window time.Duration) (*harness.Sample, error) {
	jobs := make(map[*harness.Child]*lockJob)
	for _, t := range all {
		worker := m.System.Worker(t.Node)
		q := jobs[worker]
		if q == nil {
			q = &lockJob{Loop: harness.Loop{Window: window, StartAt: time.Now().Add(b.Warmup + startDelay)},
				Name: strings.ReplaceAll(fmt.Sprintf("%s %s %d", m.Op, m.Variant, m.Callers), " ", "-")}
			if len(jobs) == 0 {
				q.PIDs = m.System.PIDs() // one sample has the CPU time of all processes
			}
			jobs[worker] = q
		}
		q.Targets = append(q.Targets, t)
	}
	var (
		mu   sync.Mutex // guards sum and errs
		sum  *harness.Sample
		errs []error
		wg   sync.WaitGroup
	)
	for worker, q := range jobs {
		wg.Go(func() {
			s := new(harness.Sample)
			err := worker.Call(b.Warmup+startDelay+q.Window+2*harness.DrainTimeout, "lock", q, s)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				errs = append(errs, err)
			case sum == nil:
				sum = s
			default:
				sum.Merge(s)
			}
		})
	}
	wg.Wait()
	return sum, errors.Join(errs...)
}
