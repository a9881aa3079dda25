package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"runtime"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/kv"
)

const (
	sessionKeys     = 100_000
	sessionKeysName = "heap of 100000 session keys"
)

// sessionKeysJob writes keys that are named by a hash and expire, and deletes them again.
type sessionKeysJob struct{}

// Run returns by how many MiB the keys have enlarged the live heap.
func (*sessionKeysJob) Run(ctx context.Context, c client) (any, error) {
	const batch = 100
	store, before := c.(*kithClient).KV(), liveHeap()
	for first := 0; first < sessionKeys; first += batch {
		txn := kv.Txn()
		for i := range batch {
			key := fmt.Sprintf("session/%x", sha256.Sum256([]byte(keyName(first+i))))
			txn.Then(kv.OpSet(key, make([]byte, 8), kv.TTL(time.Hour)))
		}
		if _, err := store.Commit(ctx, txn); err != nil {
			return nil, err
		}
	}

	growth := liveHeap() - before
	_, _, err := store.DeletePrefix(ctx, "session/")
	return growth, err
}

// liveHeap returns MiB. The second collection empties the pools.
func liveHeap() float64 {
	runtime.GC()
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc) / (1 << 20)
}

// measureSessionKeys measures once, before other writes: a log that is trimmed meanwhile would
// distort the result.
func (b *bench) measureSessionKeys() error {
	if !b.filter.Match(sessionKeysName) {
		return nil
	}

	for _, sys := range b.systemsNamed("kith", harness.Baseline) {
		if err := sys.Cluster.Resume(); err != nil {
			return err
		}

		var growth float64
		leader, err := sys.Cluster.Leader()
		if err == nil {
			err = sys.Worker(leader).Call(harness.FillTimeout, "sessions", sessionKeysJob{}, &growth)
		}
		if err := errors.Join(err, sys.Cluster.Pause()); err != nil {
			return err
		}
		b.report.AddMetric(sessionKeysName, "MiB", sys, growth)
	}
	return nil
}
