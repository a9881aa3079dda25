package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the lines.
const (
	lockP99    = "lock p99 beside bulk writes"
	bulkRate   = "bulk writes beside locks"
	goodput    = "goodput with retries at 5 times the capacity"
	listedPuts = "puts beside four listers"
	listRate   = "listings beside puts"
	peakMemory = "peak memory under overload"

	httpPath = " over HTTP"
)

// round measures one cluster.
type round struct {
	*bench
	sys    *harness.System
	leader int
	second *harness.Child // a load generator, so that two loads do not share a process
}

func (b *bench) measure(s *harness.Supervisor, dir string, sys *harness.System) (err error) {
	defer os.RemoveAll(dir)
	defer s.KillAll()
	sys.Cluster, err = harness.StartCluster(s, harness.ClusterConfig{
		System:        sys.Name,
		Dir:           dir,
		Profile:       b.Profile,
		Conns:         b.Conns,
		Embedded:      sys.IsKith(),
		LoadGenerator: !sys.Embedded,
	})
	if err != nil {
		return err
	}

	r := round{bench: b, sys: sys}
	if r.second, err = sys.Cluster.StartLoadGenerator(); err != nil {
		return err
	}

	for _, step := range []struct {
		name string
		run  func() error
	}{{listedPuts, r.listers}, {lockP99, r.locks}, {goodput, r.retries}} {
		if !sys.IsKith() && step.name != lockP99 || b.Only != nil && !b.Only.MatchString(step.name+sys.Path) {
			continue
		}
		if r.leader, err = sys.Cluster.Leader(); err == nil {
			err = step.run()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return r.memory()
}

// task is a load, the process that runs it, and its latest result.
type task struct {
	load   load
	child  *harness.Child
	result harness.Sample
}

func (r *round) puts(callers, bytes int) *task {
	l := load{Loop: harness.Loop{Callers: callers}, Op: opPut, Node: r.leader, Bytes: bytes}
	return &task{load: l, child: r.sys.Worker(r.leader)}
}

// together runs tasks at the same time.
func together(warmup, window time.Duration, tasks ...*task) error {
	start := time.Now().Add(warmup)
	return harness.Parallel(len(tasks), len(tasks), func(_, i int) error {
		t := tasks[i]
		t.load.StartAt, t.load.Window, t.result = start, window, harness.Sample{}
		if err := t.child.Call(warmup+window+2*harness.DrainTimeout, "load", t.load, &t.result); err != nil {
			return err
		}

		s := &t.result
		harness.Progress("  %s: %.0f/s, p50 %s, p99 %s, %d failed %s", t.load.Op, s.Rate(),
			harness.FormatDuration(s.P50()), harness.FormatDuration(s.P99()), s.Failed, s.Error)
		return nil
	})
}

func (r *round) addRate(name, of string, t *task) {
	key := rateKey{name + r.sys.Path, of}
	r.rates[key] = append(r.rates[key], t.result.Rate())
}

func (r *round) locks() error {
	bulk := r.puts(64, r.valueBytes)
	locks := &task{load: load{Op: opLock, Node: r.sys.Cluster.Follower(r.leader), Rate: 100}, child: r.second}
	if r.sys.Embedded {
		locks.child = r.sys.Worker(locks.load.Node)
	}
	if err := together(r.Window/3, r.Window, bulk, locks); err != nil {
		return err
	}

	if locks.result.Failed > 0 && r.sys.IsKith() { // leaving them out would flatter it
		return errors.New(locks.result.Error)
	}
	r.report.AddMetric(lockP99, "ms", r.sys, harness.Milliseconds(locks.result.P99()))
	r.addRate(bulkRate, r.sys.Name, bulk)
	return nil
}

func (r *round) retries() error {
	t := r.puts(16, r.valueBytes)
	if err := together(r.Warmup, r.Window, t); err != nil {
		return err
	}
	r.addRate(goodput, "capacity", t)

	t.load.Op, t.load.Rate = opRetry, max(1, 5*t.result.Rate())
	if err := together(min(r.Window, attempts*attemptTimeout), r.Window, t); err != nil {
		return err
	}
	r.addRate(goodput, "kith", t)
	return nil
}

func (r *round) listers() error {
	puts := r.puts(16, 100)
	lists := &task{load: load{Loop: harness.Loop{Callers: 4}, Op: opList, Node: r.leader, Bytes: 1024}, child: r.second}
	if err := errors.Join(together(r.Warmup, r.Window/4, lists), together(r.Warmup, r.Window/2, puts)); err != nil {
		return err
	}
	r.addRate(listedPuts, "alone", puts)
	r.addRate(listRate, "alone", lists)

	if err := together(r.Warmup, r.Window/2, puts, lists); err != nil {
		return err
	}
	r.addRate(listedPuts, "kith", puts)
	r.addRate(listRate, "kith", lists)
	return nil
}

func (r *round) memory() error {
	if !r.sys.IsKith() {
		return nil
	}

	var peak int64
	for _, pid := range r.sys.Cluster.PIDs() {
		kib, err := harness.ProcStatus(pid, "VmHWM")
		if err != nil {
			return err
		}
		peak = max(peak, kib)
	}
	r.report.AddMetric(peakMemory, "MiB", r.sys, float64(peak)/1024)
	return nil
}
