package observers_test

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/shard"
	"github.com/kith-go/kith/tests/sim"
)

var (
	largeObservers = flag.Int("large.observers", 8, "TestLargeFleet has `n` observers")
	largeShards    = flag.Int("large.shards", 32, "the observers of TestLargeFleet share `n` shards; 0 for no set")
)

// TestLargeFleet starts observers, cuts the leader's power, and replaces all observers. It logs each step
// as it ends, so a run that exceeds its time still has results. To run it with a large fleet:
//
//	GOMEMLIMIT=10GiB go test ./tests/cluster/observers -v -timeout 20m -run TestLargeFleet -large.observers 300 -large.shards 1024
//
// Three voters and all observers share one process in virtual time, with round trips of 1 ms and no
// encryption. Computing takes no virtual time, so a run does not show when a real leader runs out of
// CPU or bandwidth. Observers start, or are replaced, a quarter at a time, with a pause of 1 s after
// each quarter. One run of each size on a shared Xeon at 2 GHz gave:
//
//	observers  shards  start         loss of the leader  roll-out      CPU time  peak memory
//	300        none    5.2 s         0.6 s               16 s          2.3 min   1.4 GiB
//	300        1,024   5.2 s         0.8 s               16 s          7.6 min   4.8 GiB
//	1,000      none    7.1 s         0.7 s               ended at 250  11 min    8.5 GiB
//	1,000      4,096   ended at 500  not reached         not reached   13 min    5.9 GiB
//
// With 300 observers, no call failed and no session was lost. About 12 s after the start, up to a third
// of them still listed the wrong number of members, and the lists of workers took a quarter of the CPU
// time. The runs with 1,000 observers ended at their limit of 20 minutes.
func TestLargeFleet(t *testing.T) {
	long.Costly(t)
	opts := sim.Quietly()
	opts.Conditions = sim.LAN
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		f := &largeFleet{t: t, c: c, replicas: make([]fleetReplica, *largeObservers)}
		t.Cleanup(f.workers.Wait)

		f.phase("start", f.deploy)
		f.phase("loss of the leader", f.loseLeader)
		f.phase("roll-out", f.deploy)
	})
}

// largeFleet has observers that each hold a session and, if there are shards, run a worker.
type largeFleet struct {
	t        *testing.T
	c        *kithtest.Cluster
	replicas []fleetReplica
	release  int
	began    time.Time // of the phase

	workers         sync.WaitGroup
	running, starts atomic.Int64 // of shards
}

type fleetReplica struct {
	node    *kith.Node
	session context.Context
}

func (f *largeFleet) log(format string, args ...any) {
	f.t.Helper()
	f.t.Logf("%v: %s", time.Since(f.began).Round(time.Millisecond), fmt.Sprintf(format, args...))
}

// phase runs change, and waits until the fleet works again.
func (f *largeFleet) phase(name string, change func()) {
	f.began = time.Now()
	change()
	f.c.Await("balanced shards", f.isBalanced)

	for _, r := range f.replicas {
		f.checkSession(r)
	}
	f.log("%s is done, with %d starts of shards", name, f.starts.Swap(0))

	complete := 0
	for _, r := range f.replicas {
		if len(r.node.Members()) == len(f.replicas)+3 {
			complete++
		}
	}
	f.log("%d observers list the right number of members", complete)
}

func (f *largeFleet) checkSession(r fleetReplica) {
	if err := context.Cause(r.session); err != nil {
		f.t.Errorf("%s has lost its session: %v", r.node.Name(), err)
	}
}

// deploy starts or replaces all observers, a quarter at a time, with a second in between.
func (f *largeFleet) deploy() {
	f.release++
	done := 0
	for batch := range slices.Chunk(f.replicas, max(len(f.replicas)/4, 1)) {
		var wg sync.WaitGroup
		for i, old := range batch {
			wg.Go(func() {
				if old.node != nil {
					f.checkSession(old)
					f.c.Leave(old.node.Name())
				}
				batch[i] = f.start(fmt.Sprintf("web-%d-%d", f.release, done+i))
			})
		}
		if wg.Wait(); f.t.Failed() {
			f.t.FailNow()
		}

		done += len(batch)
		f.log("%d new observers are ready", done)
		time.Sleep(time.Second)
	}
}

func (f *largeFleet) start(name string) fleetReplica {
	node := f.c.AddObserver(name)
	if err := node.Ready(sim.WithTimeout(f.t, time.Minute)); err != nil {
		f.t.Fatalf("%s: %v", name, err)
	}

	if *largeShards > 0 {
		set := node.Shards("tenants", *largeShards, shard.MinWorkers(len(f.replicas)))
		if err := set.CheckLimits(); err != nil {
			f.t.Fatalf("%s: %v", name, err)
		}
		f.workers.Go(func() { set.Run(f.t.Context(), f.serve) }) // isBalanced notices an early end
	}
	return fleetReplica{node, sim.SessionContext(f.t, node)}
}

func (f *largeFleet) serve(ctx context.Context, s *shard.Shard) error {
	f.starts.Add(1)
	f.running.Add(1)
	defer f.running.Add(-1)

	select {
	case <-ctx.Done():
	case <-s.Draining():
	}
	return nil
}

func (f *largeFleet) isBalanced() bool {
	if *largeShards == 0 {
		return true
	}
	if f.running.Load() != int64(*largeShards) {
		return false
	}

	status, err := f.c.Node("alpha").Shards("tenants", *largeShards).Status()
	share := *largeShards / len(f.replicas)
	isOff := func(w shard.Worker) bool { return w.Owned != w.Planned || w.Owned < share || w.Owned > share+1 }
	return err == nil && len(status.Workers) == len(f.replicas) && !slices.ContainsFunc(status.Workers, isOff)
}

// loseLeader keeps the leader off for longer than a session lasts.
func (f *largeFleet) loseLeader() {
	leader := sim.AwaitLeader(f.t, f.c).Name()
	f.c.PowerOff(leader)
	sim.MustSet(f.t, f.replicas[0].node, "lost", leader)

	var wg sync.WaitGroup
	for _, r := range f.replicas {
		wg.Go(func() {
			if got := sim.MustGet(f.t, r.node, "lost"); got != leader {
				f.t.Errorf("%s reads %q, want %q", r.node.Name(), got, leader)
			}
		})
	}
	wg.Wait()
	f.log("all observers have read a new write")

	time.Sleep(10 * time.Second)
	f.c.Restart(leader)
	sim.AwaitReady(f.t, f.c)
}
