//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/client"
)

const (
	busyGoroutines = 32
	busyRamp       = 10 * time.Second                  // a sudden step this large can cost a learner its session
	busyTime       = busyRamp + kith.DefaultSessionTTL // a session that is not renewed would end
)

// computeOnSignal runs in each replica. After a signal it keeps the process busy for some seconds,
// and then prints how late kith has run.
func computeOnSignal(node *kith.Node, signals <-chan os.Signal) {
	<-signals
	runtime.GOMAXPROCS(1) // the same load on every machine, and no more than one core for each replica
	defer runtime.SetDefaultGOMAXPROCS()

	end := time.Now().Add(busyTime)
	var computing sync.WaitGroup
	for i := range time.Duration(busyGoroutines) {
		computing.Go(func() {
			time.Sleep(busyRamp * i / busyGoroutines)
			for time.Now().Before(end) {
			}
		})
	}

	computing.Wait()
	fmt.Println("was late by", node.Status().Consensus.SchedulingDelay.Round(10*time.Millisecond))
}

// keepBusy makes all replicas compute. A replica that lost its session would return as a new worker.
// The tokens of the shards would not tell: those that the earlier kills have made suspects can still move.
func keepBusy(ctx context.Context, c *cluster) (string, error) {
	before, err := c.awaitShards(ctx)
	if err != nil {
		return "", err
	}
	for _, r := range c.running {
		if err := r.cmd.Process.Signal(syscall.SIGUSR1); err != nil {
			return "", err
		}
	}

	var delay string
	for name, r := range c.running {
		err := c.await(ctx, name+" has done its work", func() bool {
			delay, _ = r.printed("was late by ")
			return delay != ""
		})
		if err != nil {
			return "", err
		}
	}

	after, err := c.awaitShards(ctx)
	if err != nil {
		return "", err
	}
	for _, was := range before.Workers {
		if !slices.ContainsFunc(after.Workers, func(w client.ShardWorker) bool { return w.Token == was.Token }) {
			return "", fmt.Errorf("%s has lost its session", was.Node)
		}
	}
	return fmt.Sprintf("kith runs %s late; no replica loses its session", delay), nil
}
