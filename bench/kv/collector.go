package main

import (
	"context"
	"math/rand/v2"
	"runtime"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// What keys cost the garbage collector of a program that embeds them.
const (
	allocationsName = "allocations of a put in three nodes"
	collectionName  = "CPU of a collection with a million keys"
)

// allocationCallers is so high that the allocations of a Raft entry hardly count.
const allocationCallers = 256

// allocationsJob counts the allocations of a server.
type allocationsJob struct{}

// Run returns a uint64: the objects that the process has allocated since its start.
func (*allocationsJob) Run(context.Context, client) (any, error) {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.Mallocs, nil
}

// collectJob runs a garbage collection.
type collectJob struct{}

// Run returns nothing.
func (*collectJob) Run(context.Context, client) (any, error) {
	runtime.GC()
	return nil, nil
}

func allocations(c *harness.Cluster) (sum uint64, err error) {
	for _, server := range c.Servers {
		var n uint64
		if err := server.Call(harness.CallTimeout, "allocations", allocationsJob{}, &n); err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// measureAllocations counts the allocations of all servers during puts at the leader.
func (b *bench) measureAllocations() error {
	if !b.filter.Match(allocationsName) {
		return nil
	}

	return b.inTurns(b.systemsNamed("kith", harness.Baseline, dragonboatName), func(sys *harness.System, round int) error {
		harness.Progress("allocations, round %d of %d: %s", round+1, b.Rounds, sys.Name)
		leader, err := sys.Cluster.Leader()
		if err != nil {
			return err
		}
		before, err := allocations(sys.Cluster)
		if err != nil {
			return err
		}

		job := countedJob{Node: leader, Callers: allocationCallers, Puts: b.million/10 + 1}
		if err := sys.Worker(leader).Call(harness.FillTimeout, "counted", job, nil); err != nil {
			return err
		}

		after, err := allocations(sys.Cluster)
		if err == nil {
			b.report.AddMetric(allocationsName, "", sys, float64(after-before)/float64(job.Puts))
		}
		return err
	})
}

// countedJob does an exact number of puts through Node.
type countedJob struct{ Node, Callers, Puts int }

// Run returns only an error.
func (j *countedJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, j.Node, j.Callers)
	if err != nil {
		return nil, err
	}
	keys, value := usualKeys(), make([]byte, valueSize)
	return nil, harness.Parallel(len(conns), j.Puts, func(worker, _ int) error {
		return conns[worker].put(ctx, keys[rand.IntN(len(keys))], value)
	})
}

// collection measures the CPU time of one garbage collection in a follower without load.
func (b *bench) collection(sys *harness.System, round int) error {
	harness.Progress("collection, round %d of %d: %s", round+1, b.Rounds, sys.Name)
	leader, err := sys.Cluster.Leader()
	if err != nil {
		return err
	}
	server := sys.Cluster.Servers[sys.Cluster.Follower(leader)]

	var used [2]time.Duration // the first collection only removes garbage
	for i := range used {
		if err := server.Call(harness.DrainTimeout, "collect", collectJob{}, nil); err != nil {
			return err
		}
		if used[i], err = harness.CPUTime([]int{server.PID()}); err != nil {
			return err
		}
	}
	b.report.AddMetric(b.withOrder(collectionName), "ms", sys, harness.Milliseconds(used[1]-used[0]))
	return nil
}
