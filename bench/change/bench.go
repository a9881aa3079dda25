package main

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the metrics.
const (
	joinName    = "empty node to voter"
	joinP99     = "p99 of writes meanwhile"
	editP50     = "edit of the peers list applied on all nodes, p50"
	editP99     = "edit of the peers list applied on all nodes, p99"
	restartFail = "failed writes in a rolling restart"
	restartMax  = "worst write in a rolling restart"
)

// changeTimeout limits each change of a cluster.
const changeTimeout = 10 * time.Minute

// bench is one run of the benchmark.
type bench struct {
	*options
	supervisor *harness.Supervisor
	report     *harness.Report
	dir        string
}

func (b *bench) run(w io.Writer) error {
	what := fmt.Sprintf(`each system: %d processes on loopback, fsync before acknowledgement, %d MiB of state, %d writes/s of %d bytes;
median of %d rounds; the other system is paused meanwhile`, harness.ClusterSize, b.size, b.rate, valueSize, b.Rounds)
	software := []string{
		"etcd " + harness.ModuleVersion("go.etcd.io/etcd/server/v3"),
		"memberlist " + harness.ModuleVersion("github.com/hashicorp/memberlist"),
	}
	if err := harness.Describe(w, b.Dir, software, what); err != nil {
		return err
	}
	// Print the results even if a later measurement has failed.
	return errors.Join(b.measure(), b.report.Print(w))
}

func (b *bench) measure() error {
	if err := b.measureLives(); err != nil {
		return err
	}

	var systems []*harness.System
	for _, name := range b.Systems {
		if name == memberlistName {
			continue
		}
		harness.Progress("starting %s with %d MiB", name, b.size)
		c, err := harness.StartCluster(b.supervisor, harness.ClusterConfig{System: name, Dir: b.dir, Conns: b.Conns, LoadGenerator: true})
		if err != nil {
			return err
		}
		systems = append(systems, &harness.System{Name: name, Cluster: c})
		if err := errors.Join(c.LoadGenerator.Call(harness.FillTimeout, "fill", fillJob{MiB: b.size}, nil), c.Pause()); err != nil {
			return err
		}
	}

	measurements := []func(*harness.System) error{b.edit, b.restart, b.join}
	if b.onlyEdits {
		measurements = measurements[:1]
	}
	for round := range b.Rounds {
		for _, sys := range systems {
			harness.Progress("%s, round %d of %d", sys.Name, round+1, b.Rounds)
			if err := sys.Cluster.Resume(); err != nil {
				return err
			}
			for _, measure := range measurements {
				if err := measure(sys); err != nil {
					return err
				}
			}
			if err := sys.Cluster.Pause(); err != nil {
				return err
			}
		}
	}
	return nil
}

// edit edits the list of peers several times.
func (b *bench) edit(sys *harness.System) error {
	var s harness.Sample
	if err := sys.Cluster.LoadGenerator.Call(changeTimeout, "edit", editJob{Edits: b.edits}, &s); err != nil {
		return err
	}
	harness.Progress("%s: edit applied after %v, p99 %v", sys.Name, s.P50(), s.P99())
	b.report.AddMetric(editP50, "ms", sys, harness.Milliseconds(s.P50()))
	b.report.AddMetric(editP99, "ms", sys, harness.Milliseconds(s.P99()))
	return nil
}

// restart restarts all servers under load.
func (b *bench) restart(sys *harness.System) error {
	s, err := b.underLoad(sys, func() error {
		for i := range sys.Cluster.Servers {
			if err := sys.Cluster.Update(i, sys.Cluster.Follower(i)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	harness.Progress("%s: rolling restart in %v, %d writes, %d failed (%s), worst %v", sys.Name, s.Elapsed, s.Done(), s.Failed, s.Error, s.Max())
	b.report.AddMetric(restartFail, "", sys, float64(s.Failed))
	b.report.AddMetric(restartMax, "ms", sys, harness.Milliseconds(s.Max()))
	return nil
}

// join replaces a lost follower by an empty node under load.
func (b *bench) join(sys *harness.System) error {
	if sys.Name == "etcd" {
		time.Sleep(6 * time.Second) // it refuses to change its members for five seconds after a restart
	}

	c := sys.Cluster
	leader, err := c.Leader()
	if err != nil {
		return err
	}
	node := c.Follower(leader)
	if err := c.Lose(node); err != nil {
		return err
	}
	s, err := b.underLoad(sys, func() error {
		if err := c.LoadGenerator.Call(changeTimeout, "forget", forgetJob{Node: node}, nil); err != nil {
			return err
		}
		if err := c.Replace(node); err != nil {
			return err
		}
		return c.LoadGenerator.Call(changeTimeout, "vote", voteJob{Node: node}, nil)
	})
	if err != nil {
		return err
	}
	harness.Progress("%s: an empty node votes after %v; %d writes, %d failed (%s), p99 %v", sys.Name, s.Elapsed, s.Done(), s.Failed, s.Error, s.P99())
	b.report.AddMetric(joinName, "ms", sys, harness.Milliseconds(s.Elapsed))
	b.report.AddMetric(joinP99, "ms", sys, harness.Milliseconds(s.P99()))
	return errors.Join(c.Servers[node].Ready(harness.StartTimeout), c.CaughtUp(node, leader))
}

// underLoad returns the writes during a change.
func (b *bench) underLoad(sys *harness.System, change func() error) (*harness.Sample, error) {
	load := sys.Cluster.LoadGenerator
	if err := load.Call(harness.CallTimeout, "start", startJob{Rate: b.rate}, nil); err != nil {
		return nil, err
	}
	if err := change(); err != nil {
		return nil, err
	}
	s := new(harness.Sample)
	return s, load.Call(harness.CallTimeout+writeTimeout, "stop", stopJob{}, s)
}
