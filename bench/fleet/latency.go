package main

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/bench/harness"
)

const (
	// windows is the number of measurements of each latency in a round.
	windows = 3
	// latencyKey is the key that is written and read.
	latencyKey = "latency"
	valueSize  = 128
)

// measureLatency measures the writes and reads of one caller, at the leader and at a follower.
func (b *bench) measureLatency(sys *harness.System, c *harness.Cluster) error {
	voters := &harness.System{Name: sys.Name, Embedded: true, Cluster: c}
	loop := harness.Loop{Callers: 1, Warmup: b.Window / 5, Window: b.Window}

	for range windows {
		for _, op := range []string{"write", "linearizable read"} {
			for _, at := range []struct {
				role harness.Variant
				name string
			}{{harness.Leader, "the leader"}, {harness.Follower, "a follower"}} {
				var s harness.Sample
				err := voters.WithStableLeader(at.role, func(node int) error {
					job := latencyJob{Loop: loop, Read: op != "write"}
					return c.Worker(node).Call(2*b.Window+harness.RecoveryTimeout, "latency", job, &s)
				})
				if err != nil {
					return err
				}
				if s.Failed > 0 {
					return fmt.Errorf("%d operations have failed, the first with: %s", s.Failed, s.Error)
				}

				b.add(op+" at "+at.name+", p50", "ms", sys, harness.Milliseconds(s.P50()))
			}
		}
	}
	return nil
}

// latencyJob writes or reads a key in a loop. Its result is a *harness.Sample.
type latencyJob struct {
	Loop harness.Loop
	Read bool
}

func (j *latencyJob) Run(ctx context.Context, c client) (any, error) {
	n, value := c.(*kithNode), make([]byte, valueSize)
	write := func(ctx context.Context) error { return n.put(ctx, 0, latencyKey, value) }
	read := func(ctx context.Context) error {
		_, err := n.KV().Get(ctx, latencyKey)
		return err
	}

	if err := write(ctx); err != nil {
		return nil, err
	}
	return j.Loop.Run(ctx, func(int) func(context.Context) error {
		if j.Read {
			return read
		}
		return write
	})
}
