package main

import (
	"context"
	"maps"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

// untilClosed is the duration of a load that ends with its trial.
const untilClosed = 24 * time.Hour

// search looks for the highest load that each system survives.
type search struct {
	ramp  time.Duration
	loads []int                    // goroutines for each processor, the most first
	holds map[string]time.Duration // how long each system must survive after the ramp
}

// survival is the result of a search.
type survival struct {
	goroutines map[string]int // by system; 0 if it has survived no trial
	ttl        time.Duration  // the longest stretched TTL in kith's last trial
}

func (b *bench) search(ctx context.Context, s search) (survival, error) {
	result := survival{goroutines: make(map[string]int)}
	for _, n := range s.loads {
		open := maps.Clone(s.holds)
		maps.DeleteFunc(open, func(system string, _ time.Duration) bool { return result.goroutines[system] > 0 })
		if len(open) == 0 {
			break
		}
		if _, ok := open[kith]; ok {
			result.ttl = 0
		}

		l := load{Kind: computing, Goroutines: n, Processors: b.load.Processors, Ramp: s.ramp}
		if err := b.try(ctx, l, open, &result); err != nil {
			return result, err
		}
	}
	return result, nil
}

// try runs a load until each system in open has a loss or has survived for its time. It empties open.
func (b *bench) try(ctx context.Context, l load, open map[string]time.Duration, result *survival) error {
	t, err := b.newTrial(kith, l, b.etcdServers)
	if err != nil {
		return err
	}
	defer t.close()
	if err := t.start(ctx, untilClosed); err != nil {
		return err
	}

	for len(open) > 0 {
		time.Sleep(time.Second)
		held := t.held() // each observation is from a later time
		all, err := t.observe()
		if err != nil {
			return err
		}
		if _, ok := open[kith]; ok {
			for _, o := range all {
				result.ttl = max(result.ttl, o.TTL)
			}
		}

		for system, hold := range open {
			verdict := "has a loss"
			if losers(all, system) == 0 {
				if held < hold {
					continue
				}
				verdict, result.goroutines[system] = "has survived", l.Goroutines
			}
			delete(open, system)
			harness.Progress("with %d goroutines in %v, %s %s after %v",
				l.Goroutines, l.Ramp, system, verdict, time.Since(t.load.Start).Round(time.Second))
		}
	}
	return nil
}
