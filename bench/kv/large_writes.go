package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"

	"github.com/kith-go/kith/bench/harness"
)

const (
	bulkValue = 500_000
	// largeRate is the number of large puts per second. It is fixed, so that all builds carry the same load.
	largeRate = 40
)

// besideLarge has the names of the reads beside large writes.
var besideLarge = zoneCase{format: "large writes across zones: read p%d at a follower"}

// sampleBesideLarge measures one window of reads at a follower, while the leader's callers write.
func (b *bench) sampleBesideLarge(sys *harness.System, round int) error {
	reading := harness.Arrivals{Rate: b.rate, Seed: uint64(round), Warmup: b.Warmup, Window: b.Window}
	writing := reading
	writing.Rate, writing.Seed = largeRate, ^reading.Seed
	timeout := b.Warmup + b.Window + 2*harness.DrainTimeout

	var s harness.Sample
	err := sys.WithStableLeader(harness.Leader, func(leader int) error {
		var writer sync.WaitGroup
		var writeErr error
		writer.Go(func() {
			writeErr = sys.Worker(leader).Call(timeout, "large", &largeJob{Arrivals: writing, Node: leader}, new(harness.Sample))
		})

		job := &arrivalsJob{Arrivals: reading, Op: reads, Node: sys.Cluster.Follower(leader)}
		err := sys.Worker(job.Node).Call(timeout, "arrivals", job, &s)
		writer.Wait()
		return errors.Join(err, writeErr)
	})
	if err == nil {
		b.addZones(besideLarge, sys, round, &s)
	}
	return err
}

// largeJob is an open loop of puts of bulkValue bytes, to a few keys.
type largeJob struct {
	harness.Arrivals
	Node int // that serves the callers
}

// Run returns a *harness.Sample.
func (j *largeJob) Run(ctx context.Context, c client) (any, error) {
	conns, err := c.conns(ctx, j.Node, harness.CPUCallers)
	if err != nil {
		return nil, err
	}

	value := make([]byte, bulkValue)
	rand.Read(value)
	return j.Arrivals.Run(ctx, func(ctx context.Context, i int) error {
		return conns[i%len(conns)].put(ctx, fmt.Sprint("large/", i%4), value)
	})
}
