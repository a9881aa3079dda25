//go:build unix

package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/kith-go/kith"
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

// keepBusy makes all replicas compute. A replica that lost its session would lose its shards.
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
	if n := movedShards(before, after); n > 0 {
		return "", fmt.Errorf("%d shards have moved", n)
	}
	return fmt.Sprintf("kith runs %s late; no session ends, and no shard moves", delay), nil
}
