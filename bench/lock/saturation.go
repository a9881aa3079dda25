package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// spinnersPerCPU is the number of processes in a busy loop for each CPU.
const spinnersPerCPU = 2

// keepJob holds a lock for some time, and acquires it again when it is lost.
type keepJob struct {
	Lock string
	For  time.Duration
}

// Run returns an int: how often the lock was lost.
func (j *keepJob) Run(ctx context.Context, c client) (any, error) {
	node, ok := c.(*kithClient)
	if !ok {
		return nil, errors.ErrUnsupported
	}

	end := time.After(j.For)
	for lost := 0; ; lost++ {
		k := node.locker(j.Lock)
		if _, first, ok := retry(ctx, k.acquire); !ok {
			return nil, first
		}

		select {
		case <-k.held.Context().Done():
		case <-end:
			return lost, k.release(ctx)
		}
	}
}

// measureSaturation counts the sessions of one second that kith loses while other programs use all
// CPU time. Each node holds a lock.
func (b *bench) measureSaturation() error {
	if b.saturate <= 0 || !b.filter.Match(lostSessions) {
		return nil
	}
	sys, err := b.start("kith", filepath.Join(b.dir, "saturation"), true)
	if err == nil {
		err = sys.Cluster.Resume()
	}
	if err != nil {
		return err
	}

	harness.Progress("saturating the CPUs for %v", b.saturate)
	for range spinnersPerCPU * runtime.NumCPU() {
		spinner, err := b.supervisor.StartCommand("spinner", exec.Command("sh", "-c", "while :; do :; done"))
		if err != nil {
			return err
		}
		defer b.supervisor.Kill(spinner)
	}

	var total atomic.Int64
	err = harness.Parallel(harness.ClusterSize, harness.ClusterSize, func(_, node int) error {
		var lost int64
		job := &keepJob{Lock: fmt.Sprint("kept-", node), For: b.saturate}
		err := sys.Worker(node).Call(job.For+harness.RecoveryTimeout, "keep", job, &lost)
		total.Add(lost)
		return err
	})
	if err != nil {
		return err
	}
	b.report.AddMetric(lostSessions, "", sys, float64(total.Load()))
	return sys.Cluster.Pause()
}
