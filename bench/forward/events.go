package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// restartAll restarts each replica while the others take requests for all keys.
func (b *bench) restartAll(ctx context.Context) error {
	var sent, failed atomic.Int64
	for node := range harness.ClusterSize {
		var clients sync.WaitGroup
		var done atomic.Bool
		for caller := range 16 {
			entry := (node + 1 + caller%2) % harness.ClusterSize
			clients.Go(func() {
				for ; !done.Load() && ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
					id := sent.Add(1)
					if err := b.post(ctx, b.url(entry, "kith", fmt.Sprint(id, "?", id))); err != nil && failed.Add(1) == 1 {
						harness.Progress("the first failure: %v", err)
					}
				}
			})
		}

		err := b.cluster.Update(node, b.cluster.Follower(node))
		if err == nil {
			err = b.settle()
		}
		done.Store(true)
		clients.Wait()
		if err != nil {
			return err
		}
	}

	var runs []string
	for _, m := range b.cluster.Members() {
		text, err := os.ReadFile(runsPath(m))
		if err != nil {
			return err
		}
		runs = append(runs, strings.Fields(string(text))...)
	}
	slices.Sort(runs)
	repeated := len(runs) - len(slices.Compact(runs))

	b.report.AddMetric("POSTs in a rolling restart", "", b.kith, float64(sent.Load()))
	b.report.AddMetric(restartFailures, "", b.kith, float64(failed.Load())+float64(repeated))
	return nil
}

// killOwners kills the replicas in turn, whether or not they lead Raft.
func (b *bench) killOwners(ctx context.Context) error {
	for i := range b.Kills {
		node := i % harness.ClusterSize
		entry := b.cluster.Follower(node)
		time.Sleep(3 * time.Second) // for the successors, and for crash detection after a restart
		if err := b.settle(); err != nil {
			return err
		}

		url, began := b.url(entry, "kith", b.replicas[node].Key), time.Now()
		b.supervisor.Kill(b.cluster.Servers[node])
		for err := b.post(ctx, url); err != nil; err = b.post(ctx, url) {
			if ctx.Err() != nil || time.Since(began) > harness.RecoveryTimeout {
				return err
			}
		}
		b.report.AddMetric(takeover, "ms", b.kith, harness.Milliseconds(time.Since(began)))

		if _, err := b.cluster.Restart(node, entry); err != nil {
			return err
		}
		if err := b.settle(); err != nil {
			return err
		}
	}
	return nil
}
