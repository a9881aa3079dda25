package main

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// The names of the metrics of starts, stops and crashes.
const (
	newCluster   = "new cluster to first write"
	restartAll   = "restart of all servers to first write"
	stopFollower = "stop of an idle follower"
	stopLeader   = "stop of an idle leader"
	stopObserver = "stop of an idle observer"
	stopAll      = "stop of all servers at once"
	killedMember = "killed server dropped from the members"
)

// life is a new cluster without load, whose servers start, stop and crash.
type life struct {
	*bench
	*harness.System
}

// measureLives runs one cluster after the other. The systems take turns.
func (b *bench) measureLives() error {
	var systems []*harness.System
	for _, name := range b.Systems {
		systems = append(systems, &harness.System{Name: name})
	}

	for round := range b.starts {
		for _, sys := range harness.InTurns(round, systems) {
			harness.Progress("%s, start %d of %d", sys.Name, round+1, b.starts)
			if err := (life{b, sys}).run(round); err != nil {
				return err
			}
		}
	}
	return nil
}

func (l life) run(round int) (err error) {
	defer l.supervisor.KillAll()
	gossipOnly := l.Name == memberlistName
	l.Cluster, err = harness.StartCluster(l.supervisor, harness.ClusterConfig{
		System:        l.Name,
		Dir:           filepath.Join(l.dir, fmt.Sprint("start-", round)),
		Conns:         l.Conns,
		Embedded:      gossipOnly,
		LoadGenerator: !gossipOnly,
	})
	if err != nil {
		return err
	}

	steps := []func() error{l.stopEach, l.restartAll}
	switch {
	case gossipOnly:
		return l.kill()
	case l.IsKith():
		steps = append(steps, l.stopObserver, l.kill)
	}

	l.add(newCluster, l.Cluster.Startup)
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (l life) add(name string, took time.Duration) {
	l.report.AddMetric(name, "ms", l.System, harness.Milliseconds(took))
}

// rest lets the cluster become idle. The random part keeps the next step from meeting a periodic
// task at the same point each time.
func rest() { time.Sleep(time.Second + rand.N(time.Second)) }

// stop measures the time until all of these processes have stopped.
func (l life) stop(name string, processes ...*harness.Child) {
	rest()
	began := time.Now()
	var wg sync.WaitGroup
	for _, p := range processes {
		wg.Go(func() { l.supervisor.Stop(p, harness.StartTimeout) })
	}
	wg.Wait()
	l.add(name, time.Since(began))
}

// stopEach stops and restarts a follower, and then the leader.
func (l life) stopEach() error {
	c := l.Cluster
	for _, name := range []string{stopFollower, stopLeader} {
		node, err := c.Leader()
		if err != nil {
			return err
		}
		if name == stopFollower {
			node = c.Follower(node)
		}

		l.stop(name, c.Servers[node])
		if _, err := c.Restart(node, c.Follower(node)); err != nil {
			return err
		}
	}
	return nil
}

func (l life) restartAll() error {
	l.stop(stopAll, l.Cluster.Servers...)
	if err := l.Cluster.StartAll(); err != nil {
		return err
	}
	l.add(restartAll, l.Cluster.Startup)
	return nil
}

func (l life) stopObserver() error {
	observer, err := l.supervisor.Start(observerKind, harness.Spec{Kind: observerKind, Members: l.Cluster.Members()})
	if err != nil {
		return err
	}
	if err := observer.Ready(harness.StartTimeout); err != nil {
		return err
	}
	l.stop(stopObserver, observer)
	return nil
}

// kill kills a server, and waits until the others no longer list it as alive.
func (l life) kill() error {
	victim := rand.IntN(harness.ClusterSize)
	others := slices.Delete(slices.Clone(l.Cluster.Servers), victim, victim+1)
	await := func(alive bool) error {
		for _, server := range others {
			if err := server.Call(changeTimeout, "member", memberJob{Name: l.Cluster.Member(victim).Name, Alive: alive}, nil); err != nil {
				return err
			}
		}
		return nil
	}
	if err := await(true); err != nil {
		return err
	}

	rest()
	began := time.Now()
	l.supervisor.Kill(l.Cluster.Servers[victim])
	if err := await(false); err != nil {
		return err
	}
	l.add(killedMember, time.Since(began))
	return nil
}
