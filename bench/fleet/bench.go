package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
)

// The systems of the report.
var (
	fleet = &harness.System{Name: "kith"}
	three = &harness.System{Name: "three"}
	etcd  = &harness.System{Name: "etcd"}
)

// bench is one run of the benchmark.
type bench struct {
	*options
	supervisor *harness.Supervisor
	report     *harness.Report
	dir        string
}

func (b *bench) run(w io.Writer) error {
	what := fmt.Sprintf("kith: 3 voters and %d observers with a cluster key; three: the voters alone; "+
		"etcd: 3 servers and %[1]d watching processes;\non loopback, one after the other; median of %d rounds",
		b.observers, b.Rounds)
	software := []string{"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3")}
	if err := harness.Describe(w, b.Dir, software, what); err != nil {
		return err
	}

	// Print the results even if a later measurement has failed.
	return errors.Join(b.measure(), b.report.Print(w))
}

func (b *bench) measure() error {
	steps := []func() error{b.measureEmpty, b.measureThree, b.measureFleet}
	if b.etcd {
		steps = append(steps, b.measureEtcd)
	}

	for range b.Rounds {
		for _, step := range steps {
			err := step()
			b.supervisor.KillAll()
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *bench) add(name, unit string, sys *harness.System, value float64) {
	harness.Progress("  %s: %.3g %s", name, value, unit)
	b.report.AddMetric(name, unit, sys, value)
}

// measureEmpty measures the memory of a process of this program that runs nothing.
func (b *bench) measureEmpty() error {
	child, err := b.supervisor.Start("empty", harness.Spec{Kind: "empty"})
	if err != nil {
		return err
	}
	if err := child.Ready(harness.StartTimeout); err != nil {
		return err
	}

	bytes, err := harness.AnonMemory(child.PID())
	if err == nil {
		b.add("memory of a process without a node", "MiB", fleet, float64(bytes)/(1<<20))
	}
	return err
}

func (b *bench) measureThree() error {
	harness.Progress("three voters")
	c, err := b.startVoters("")
	if err != nil {
		return err
	}

	time.Sleep(b.settle)
	if err := b.measureIdle(three, c.Servers, nil); err != nil {
		return err
	}
	return b.measureLatency(three, c)
}

func (b *bench) measureFleet() error {
	harness.Progress("three voters and %d observers", b.observers)
	c, err := b.startVoters(b.Profile)
	if err != nil {
		return err
	}

	began := time.Now()
	observers, failed := b.startAll(c, "observer", b.Profile)
	if len(observers) == 0 {
		return failed
	}
	if failed == nil {
		b.add("all observers started at once are ready", "s", fleet, time.Since(began).Seconds())
	}

	phases := []struct {
		name    string
		measure func() error
	}{
		{"start", func() error { time.Sleep(b.settle); return nil }},
		{"idle", func() error { return b.measureIdle(fleet, c.Servers, observers) }},
		{"latency", func() error { return b.measureLatency(fleet, c) }},
		{"changes", func() error { return b.measureChanges(fleet, c, observers) }},
	}
	for _, phase := range phases {
		if err = phase.measure(); err != nil {
			break
		}
		if err = b.endPhase(phase.name, append(slices.Clone(c.Servers), observers[0])); err != nil {
			break
		}
	}

	lost := b.observers - len(observers)
	for _, o := range observers {
		if err := o.Call(harness.DrainTimeout, "check", checkJob{}, nil); err != nil {
			harness.Progress("  %v", err)
			lost++
		}
	}
	b.add("observers that did not join, ended or lost their session", "", fleet, float64(lost))
	return errors.Join(failed, err)
}

func (b *bench) measureEtcd() error {
	harness.Progress("etcd and %d watching processes", b.observers)
	dir, err := os.MkdirTemp(b.dir, "etcd-")
	if err != nil {
		return err
	}
	c, err := harness.StartCluster(b.supervisor, harness.ClusterConfig{System: "etcd", Dir: dir, Conns: 1, LoadGenerator: true})
	if err != nil {
		return err
	}

	watchers, err := b.startAll(c, "etcd-load", "")
	if err != nil {
		return err
	}
	return b.measureChanges(etcd, c, watchers)
}

// startVoters starts three voters with a new key.
func (b *bench) startVoters(profile string) (*harness.Cluster, error) {
	dir, err := os.MkdirTemp(b.dir, "kith-")
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(dir, keyFile), []byte(kith.NewKey()), 0o600); err != nil {
		return nil, err
	}

	return harness.StartCluster(b.supervisor, harness.ClusterConfig{System: "voter", Dir: dir, Profile: profile, Embedded: true})
}

// startAll starts b.observers processes of a kind at once, and returns those that have become
// ready. The first one writes profiles, unless profile is "".
func (b *bench) startAll(c *harness.Cluster, kind, profile string) ([]*harness.Child, error) {
	children, errs := make([]*harness.Child, b.observers), make([]error, b.observers)
	harness.Parallel(b.observers, b.observers, func(_, i int) error {
		spec := harness.Spec{Kind: kind, Node: i, Members: c.Members(), Conns: 1}
		if i == 0 {
			spec.Profile = profile
		}

		child, err := b.supervisor.Start(fmt.Sprint(kind, "-", i), spec)
		if err == nil {
			err = child.Ready(harness.StartTimeout)
		}
		if errs[i] = err; err == nil {
			children[i] = child
		}
		return nil // the others continue
	})

	ready := slices.DeleteFunc(children, func(c *harness.Child) bool { return c == nil })
	if i := slices.IndexFunc(errs, func(err error) bool { return err != nil }); i >= 0 {
		return ready, fmt.Errorf("%d of %d processes have not started; the first: %w", b.observers-len(ready), b.observers, errs[i])
	}
	return ready, nil
}

// endPhase has the processes write their profiles of a phase.
func (b *bench) endPhase(name string, children []*harness.Child) error {
	if b.Profile == "" {
		return nil
	}
	return callAll(children, "profile", profileJob{Phase: name}, nil)
}

// callAll sends a job to each child. result returns where to decode the reply of a child; it may
// be nil.
func callAll(children []*harness.Child, method string, job any, result func(i int) any) error {
	return harness.Parallel(8, len(children), func(_, i int) error {
		var into any
		if result != nil {
			into = result(i)
		}
		return children[i].Call(harness.RecoveryTimeout, method, job, into)
	})
}
