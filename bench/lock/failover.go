package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// holdJob acquires a lock and keeps it until the process dies.
type holdJob struct{ Target target }

// Run returns when the lock is held.
func (h *holdJob) Run(ctx context.Context, c client) (any, error) {
	holder, _, err := c.failoverLocker(ctx, h.Target, true)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, harness.RecoveryTimeout)
	defer cancel()
	if _, first, ok := retry(ctx, holder.acquire); !ok {
		return nil, fmt.Errorf("acquire: %w", first)
	}
	return nil, nil
}

// failoverJob waits for a lock and kills or stops its holder. The same process does both, so that one clock
// measures the time.
type failoverJob struct {
	Target target
	PIDs   []int // processes to kill, including the holder's
	Signal syscall.Signal
	Before time.Duration // how long to wait before the kill
	Limit  time.Duration // how long to wait after it
}

// failoverResult is what the next holder measured.
type failoverResult struct {
	Elapsed time.Duration // from the signal until the lock was acquired
	Failed  int           // failed attempts to acquire it
	Error   string        // the first failure
}

// Run returns a *failoverResult.
func (s *failoverJob) Run(ctx context.Context, c client) (any, error) {
	next, done, err := c.failoverLocker(ctx, s.Target, false)
	if err != nil {
		return nil, err
	}
	defer done()
	ctx, cancel := context.WithTimeout(ctx, s.Before+s.Limit)
	defer cancel()
	var r failoverResult
	acquired := make(chan bool, 1)
	go func() {
		failed, first, ok := retry(ctx, next.acquire)
		if r.Failed = failed; first != nil {
			r.Error = first.Error()
		}
		acquired <- ok
	}()
	select {
	case <-acquired:
		return nil, errors.New("the lock was acquired while another process held it")
	case <-time.After(s.Before):
	}
	start := time.Now()
	for _, pid := range s.PIDs {
		if err := syscall.Kill(pid, s.Signal); err != nil {
			cancel()
			<-acquired
			return nil, fmt.Errorf("killing process %d: %w", pid, err)
		}
	}
	if !<-acquired {
		return nil, fmt.Errorf("the lock was not acquired within %v of the kill; %d attempts failed, the first with: %s", s.Limit, r.Failed, r.Error)
	}
	r.Elapsed = time.Since(start)
	if s.Signal == syscall.SIGSTOP { // or a release could wait for a stopped server
		for _, pid := range s.PIDs {
			syscall.Kill(pid, syscall.SIGCONT)
		}
	}
	return &r, next.release(ctx)
}

// failure is what happens to the holder of a lock.
type failure struct {
	metric   string
	signal   syscall.Signal
	both     bool // it also happens to the leader
	observer bool // the holder is an observer of kith
	loaded   bool // all nodes of kith are busy meanwhile
}

// measureKills kills lock holders, then leaders together with lock holders, and then observers.
func (b *bench) measureKills() error {
	err := b.measureFailures(b.systems,
		failure{metric: holderKilled, signal: syscall.SIGKILL},
		failure{metric: bothKilled, signal: syscall.SIGKILL, both: true})
	if err != nil {
		return err
	}
	return b.measureFailures(b.kithSystems(), failure{metric: observerKilled, signal: syscall.SIGKILL, observer: true})
}

// kithSystems returns kith and its baseline, as far as they are measured.
func (b *bench) kithSystems() []*harness.System {
	return slices.DeleteFunc(slices.Clone(b.systems), func(sys *harness.System) bool { return !sys.Embedded })
}

// measureSilence stops them instead, in clusters that are tuned to notice that early.
func (b *bench) measureSilence() error {
	if b.stops == 0 || !b.filter.MatchAny(holderSilent, bothSilent) {
		return nil
	}

	var systems []*harness.System
	for _, name := range b.Systems {
		if name == zookeeper {
			continue
		}
		sys, err := b.start(name, filepath.Join(b.dir, "silence"), true)
		if err != nil {
			return err
		}
		systems = append(systems, sys)
	}
	return b.measureFailures(systems,
		failure{metric: holderSilent, signal: syscall.SIGSTOP},
		failure{metric: bothSilent, signal: syscall.SIGSTOP, both: true})
}

func (b *bench) measureFailures(systems []*harness.System, failures ...failure) error {
	for _, f := range failures {
		if !b.filter.Match(f.metric) {
			continue
		}

		rounds := b.Kills
		if f.signal == syscall.SIGSTOP {
			rounds = b.stops
		}
		for round := range rounds {
			for _, sys := range systems {
				r, err := b.failOnce(sys, f)
				if err != nil {
					return err
				}
				harness.Progress("%s, round %d of %d: %s %s, %d attempts failed",
					f.metric, round+1, rounds, sys.Name, harness.FormatDuration(r.Elapsed), r.Failed)
				b.report.AddMetric(f.metric, "ms", sys, harness.Milliseconds(r.Elapsed))
			}
		}
	}
	return nil
}

// settleTime is how long a cluster with short timeouts runs after a pause, before it is measured.
const settleTime = 500 * time.Millisecond

// failOnce signals a lock holder, and also the leader if f.both is set, and restarts what was killed.
// In kith the holder is an observer if f.observer is set, the leader if f.both is, otherwise a follower. In the
// other systems it is a client process connected to that server. The next holder uses another follower.
func (b *bench) failOnce(sys *harness.System, f failure) (*failoverResult, error) {
	c, both := sys.Cluster, f.both
	if err := c.Resume(); err != nil {
		return nil, err
	}
	if f.signal == syscall.SIGSTOP {
		time.Sleep(settleTime)
	}
	leader, err := c.Leader()
	if err != nil {
		return nil, err
	}
	b.killed++
	lock := fmt.Sprint("failover-", b.killed)
	first, next := target{c.Follower(leader), lock}, target{c.Follower(c.Follower(leader)), lock}
	if both {
		first.Node = leader
	}
	holder := sys.Worker(first.Node)
	if !sys.Embedded || f.observer {
		if holder, err = c.StartLoadGenerator(); err != nil {
			return nil, err
		}
		defer b.supervisor.Kill(holder)
	}
	if err := holder.Call(harness.RecoveryTimeout+harness.DrainTimeout, "hold", holdJob{first}, nil); err != nil {
		return nil, err
	}
	if f.loaded {
		if err := setBurden(true, append(slices.Clone(c.Servers), holder)...); err != nil {
			return nil, err
		}
	}
	job := &failoverJob{Target: next, PIDs: []int{holder.PID()}, Signal: f.signal, Limit: harness.RecoveryTimeout,
		// Random, because the result depends on when the last heartbeat was sent.
		Before: 500*time.Millisecond + rand.N(time.Second)}
	if both && !sys.Embedded {
		job.PIDs = append(job.PIDs, c.Servers[leader].PID())
	}
	var r failoverResult
	if err := sys.Worker(next.Node).Call(job.Before+job.Limit+harness.DrainTimeout, "failover", job, &r); err != nil {
		return nil, err
	}
	if f.signal == syscall.SIGKILL && (both || sys.Embedded) && !f.observer {
		if _, err := c.Restart(first.Node, next.Node); err != nil {
			return nil, err
		}
	}
	if f.loaded {
		if err := setBurden(false, c.Servers...); err != nil {
			return nil, err
		}
	}
	return &r, c.Pause()
}
