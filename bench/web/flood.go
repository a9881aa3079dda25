package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/ratelimit"
)

const (
	floodCalls    = 2500
	floodInterval = time.Millisecond
)

// flood is a kind of flood, and the limit that meets it.
type flood struct {
	Name       string // of the metric
	Limit      ratelimit.Limit
	NewClients bool // each call has another client
}

var floods = []flood{
	{"log entries per call in a flood of one client", ratelimit.Limit{Calls: 10, Per: time.Second, Clients: 20}, false},
	{"log entries per call in a flood of new clients", ratelimit.Limit{Calls: 10, Per: time.Minute, Clients: 20}, true},
}

// floodJob makes one node's share of the calls of a flood.
type floodJob struct {
	Flood flood
	Node  int
	Start time.Time
}

// Run returns the index of the last entry that the node has applied.
func (j *floodJob) Run(ctx context.Context, b backend) (any, error) {
	limiter, err := ratelimit.New(b.(*kithBackend).Node, j.Flood.Name, j.Flood.Limit)
	if err != nil {
		return nil, err
	}

	var calls sync.WaitGroup
	errs := make([]error, floodCalls)
	for i := j.Node; i < floodCalls; i += harness.ClusterSize {
		client := address(0)
		if j.Flood.NewClients {
			client = address(i)
		}

		time.Sleep(time.Until(j.Start.Add(time.Duration(i) * floodInterval)))
		calls.Go(func() {
			if _, err := limiter.Allow(ctx, client); !errors.Is(err, ratelimit.ErrTooManyClients) {
				errs[i] = err
			}
		})
	}
	calls.Wait()

	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	return b.Applied(ctx, j.Node)
}

// appliedJob returns the index of the last entry that the node has applied.
type appliedJob struct{}

// Run returns a uint64.
func (*appliedJob) Run(ctx context.Context, b backend) (any, error) { return b.Applied(ctx, 0) }

// measureFloods counts the log entries of each flood, in a cluster that does nothing else.
func (b *bench) measureFloods() error {
	sys := b.system(kithName)
	if sys == nil {
		return nil
	}

	for _, f := range floods {
		if !b.filter.Match(f.Name) {
			continue
		}

		harness.Progress("%s", f.Name)
		err := b.withNewCluster(sys, func(c *harness.Cluster, leader int) error {
			var before uint64
			if err := c.Worker(leader).Call(harness.CallTimeout, "applied index", appliedJob{}, &before); err != nil {
				return err
			}

			start, after := time.Now().Add(100*time.Millisecond), make([]uint64, harness.ClusterSize)
			err := harness.Parallel(len(after), len(after), func(_, node int) error {
				return c.Worker(node).Call(harness.StartTimeout, "flood", floodJob{f, node, start}, &after[node])
			})
			if err == nil {
				b.report.AddMetric(f.Name, "", sys, float64(slices.Max(after)-before)/floodCalls)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
