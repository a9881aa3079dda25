package main

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// slowSync is what a slow disk adds to each fsync.
	slowSync = 200 * time.Millisecond
	// slowDiskRate is the number of puts per second, and that of reads.
	slowDiskRate = 100

	slowDiskPut  = "slow leader disk: put p50 at a follower"
	slowDiskRead = "slow leader disk: read p50 at a follower"
)

// measureSlowDisk measures latencies in further clusters, whose leaders have a slow disk. The system
// "sound" is kith without the delay.
func (b *bench) measureSlowDisk() error {
	if !b.filter.MatchAny(slowDiskPut, slowDiskRead) {
		return nil
	}

	var systems []*harness.System
	for _, fast := range b.systemsNamed("kith", harness.Baseline, "etcd") {
		sys, err := b.start(fast.Name, filepath.Join(b.dir, "slow-disk"), 0)
		if err != nil {
			return err
		}
		if systems = append(systems, sys); sys.IsKith() {
			systems = append(systems, &harness.System{Name: "sound", Embedded: true, Cluster: fast.Cluster})
		}
	}
	return b.inTurns(systems, b.sampleSlowDisk)
}

func (b *bench) sampleSlowDisk(sys *harness.System, round int) error {
	arrivals := harness.Arrivals{Rate: slowDiskRate, Seed: uint64(round), Warmup: max(b.Warmup, slowSync), Window: b.Window}
	var s mixedSamples
	err := sys.WithStableLeader(harness.Leader, func(leader int) (err error) {
		if server := sys.Cluster.Servers[leader]; sys.Name != "sound" {
			if err := server.DelaySyncs(slowSync); err != nil {
				return err
			}
			defer func() { err = errors.Join(err, server.DelaySyncs(0)) }()
		}

		job := &mixedJob{Arrivals: arrivals, Node: sys.Cluster.Follower(leader)}
		return sys.Worker(job.Node).Call(job.Warmup+job.Window+2*harness.DrainTimeout, "mixed", job, &s)
	})
	if err != nil {
		return err
	}

	harness.Progress("%s, round %d of %d: %s %s", slowDiskPut, round+1, b.Rounds, sys.Name, harness.FormatDuration(s[puts].P50()))
	b.report.AddMetric(slowDiskPut, "ms", sys, harness.Milliseconds(s[puts].P50()))
	b.report.AddMetric(slowDiskRead, "ms", sys, harness.Milliseconds(s[reads].P50()))
	return nil
}

// mixedJob is two open loops at the same time: one of puts, and one of reads.
type mixedJob struct {
	harness.Arrivals
	Node int // that serves the callers
}

type mixedSamples map[operation]*harness.Sample

// Run returns mixedSamples.
func (j *mixedJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, j.Node, harness.CPUCallers)
	if err != nil {
		return nil, err
	}

	var loops sync.WaitGroup
	var samples [2]*harness.Sample
	var errs [2]error
	keys := keyNames(keyCount)
	for n, op := range []operation{puts, reads} {
		arrivals := j.Arrivals
		arrivals.Seed = 2*j.Seed + uint64(n)
		loops.Go(func() {
			samples[n], errs[n] = arrivals.Run(ctx, func(ctx context.Context, i int) error {
				return op.with(conns[i%len(conns)], keys)(ctx)
			})
		})
	}
	loops.Wait()
	return mixedSamples{puts: samples[0], reads: samples[1]}, errors.Join(errs[:]...)
}
