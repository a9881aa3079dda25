package main

import (
	"cmp"
	"os"
	"slices"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/bench/servers/redisserver"
)

// site is a running system, whose queue was empty at its start.
type site struct {
	cluster *harness.Cluster // nil for river
	// workers are the processes that can add and run jobs. In kith, they are the followers.
	workers []*harness.Child
	stops   []func()
}

// withSite starts a system with one or two workers, and calls fn.
func (b *bench) withSite(sys *harness.System, workers int, fn func(*site) error) error {
	s := new(site)
	defer func() {
		for _, stop := range slices.Backward(s.stops) {
			stop()
		}
	}()
	if err := b.start(s, sys, workers); err != nil {
		return err
	}
	return fn(s)
}

func (b *bench) start(s *site, sys *harness.System, workers int) error {
	var startWorker func() (*harness.Child, error)
	if sys.Name == riverName {
		server, stop, err := b.postgres.start(b.supervisor, b.Dir)
		if err != nil {
			return err
		}
		s.stops = append(s.stops, stop)
		startWorker = func() (*harness.Child, error) {
			spec := harness.Spec{Kind: riverName + "-load", Members: []harness.Member{server}, Profile: b.Profile}
			child, err := b.supervisor.Start(spec.Kind, spec)
			if err != nil {
				return nil, err
			}
			return child, child.Ready(harness.StartTimeout)
		}
	} else {
		if err := b.startCluster(s, sys); err != nil {
			return err
		}
		startWorker = s.cluster.StartLoadGenerator
	}

	for len(s.workers) < workers {
		child, err := startWorker()
		if err != nil {
			return err
		}
		s.workers, s.stops = append(s.workers, child), append(s.stops, func() { b.supervisor.Kill(child) })
	}
	return nil
}

func (b *bench) startCluster(s *site, sys *harness.System) error {
	dir, err := os.MkdirTemp(b.stateDir, sys.Name+"-")
	if err != nil {
		return err
	}
	cfg := harness.ClusterConfig{System: sys.Name, Dir: dir, Embedded: sys.Embedded, LoadGenerator: !sys.Embedded}
	switch sys.Name {
	case asynqName:
		cfg = redisserver.Config(b.redis, redisserver.Defaults, dir)
	case harness.Baseline:
		cfg.System, cfg.Program = kithName, b.against
	}
	cfg.Profile = b.Profile
	if s.cluster, err = harness.StartCluster(b.supervisor, cfg); err != nil {
		return err
	}

	c := s.cluster
	s.stops = append(s.stops, func() {
		b.supervisor.Kill(cmp.Or(c.LoadGenerator, c.Servers[0]))
		for _, server := range c.Servers {
			b.supervisor.Kill(server)
		}
		os.RemoveAll(dir)
	})
	if !sys.Embedded {
		s.workers = []*harness.Child{c.LoadGenerator}
		return nil
	}

	leader, err := c.Leader()
	s.workers = slices.Delete(slices.Clone(c.Servers), leader, leader+1)
	return err
}
