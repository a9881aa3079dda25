package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
)

// loadCallers is the number of callers in each process while holders are killed under load.
const loadCallers = 64

// burdenJob starts or stops callers that acquire and release locks of their own in the background.
type burdenJob struct{ On bool }

// Run ignores the errors of the callers, since servers die meanwhile.
func (j *burdenJob) Run(_ context.Context, c client) (any, error) {
	node, ok := c.(*kithClient)
	if !ok {
		return nil, errors.New("only kith is killed under load")
	}
	if node.stopBurden != nil {
		node.stopBurden()
	}
	if !j.On {
		return nil, nil
	}

	ctx, cancel := context.WithCancel(context.Background())
	var callers sync.WaitGroup
	for i := range loadCallers {
		l := node.locker(fmt.Sprintf("burden-%d-%d", os.Getpid(), i))
		callers.Go(func() {
			for ctx.Err() == nil {
				if l.acquire(ctx) == nil {
					_ = l.release(context.Background())
				}
			}
		})
	}
	node.stopBurden = func() { cancel(); callers.Wait() }
	return nil, nil
}

func setBurden(on bool, processes ...*harness.Child) error {
	for _, p := range processes {
		if err := p.Call(harness.RecoveryTimeout, "burden", burdenJob{on}, nil); err != nil {
			return err
		}
	}
	return nil
}

// measureLoadedKills kills followers, leaders and observers in turn while all nodes are busy, and counts
// the takeovers that have waited for the TTL.
func (b *bench) measureLoadedKills() error {
	if b.loadedKills == 0 {
		return nil
	}

	for _, sys := range b.kithSystems() {
		waited := 0
		for round := range b.loadedKills {
			f := failure{signal: syscall.SIGKILL, both: round%3 == 1, observer: round%3 == 2, loaded: true}
			r, err := b.failOnce(sys, f)
			if err != nil {
				return err
			}

			if r.Elapsed > kith.DefaultSessionTTL/2 {
				waited++
			}
			harness.Progress("%s, round %d of %d: %s %s", loadedKilled, round+1, b.loadedKills, sys.Name, harness.FormatDuration(r.Elapsed))
			b.report.AddMetric(loadedKilled, "ms", sys, harness.Milliseconds(r.Elapsed))
		}
		b.report.AddMetric(loadedWaited, "", sys, float64(waited))
	}
	return nil
}
