package main

import (
	"context"
	"fmt"
	"sync"
	"syscall"
	"time"

	product "github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
)

// The names of the figures.
const (
	inRamp   = "goroutines survived in a ramp"
	inStep   = "goroutines survived in a step"
	workDone = "work done by busy shards"
	takeover = "silent holder to next grant, without load"
	busyTTL  = "TTL at the top of the ramp"
)

const (
	// shortHold is three TTLs of 5 s.
	shortHold = 15 * time.Second
	// workShards is the number of busy shards for each processor.
	workShards = 48
)

func (b *bench) measureRamp(ctx context.Context) error {
	s := search{
		ramp:  b.load.Ramp,
		loads: []int{512, 256, 128, 96, 64, 32},
		holds: map[string]time.Duration{kith: b.hold, etcd: min(b.hold, shortHold), etcdDefault: b.hold},
	}
	result, err := b.printSurvival(ctx, inRamp, s)
	if err != nil {
		return err
	}

	for _, rival := range rivals {
		printTimes(busyTTL, max(result.ttl, product.DefaultSessionTTL), rival, time.Duration(etcdTTLs[rival])*time.Second)
	}
	return nil
}

func (b *bench) measureStep(ctx context.Context) error {
	_, err := b.printSurvival(ctx, inStep, search{
		loads: []int{192, 128, 96, 64, 48, 32},
		holds: map[string]time.Duration{kith: b.hold, etcd: min(b.hold, shortHold)},
	})
	return err
}

func (b *bench) printSurvival(ctx context.Context, name string, s search) (survival, error) {
	if b.Quick {
		s.loads = s.loads[len(s.loads)-1:]
	}
	result, err := b.search(ctx, s)
	if err != nil {
		return result, err
	}

	for _, rival := range rivals {
		if _, ok := s.holds[rival]; ok {
			ours, theirs := result.goroutines[kith], result.goroutines[rival]
			fmt.Printf("%s: kith %d goroutines %s %d goroutines ratio %.2f\n", name, ours, rival, theirs, float64(ours)/float64(theirs))
		}
	}
	return result, nil
}

func printTimes(name string, ours time.Duration, rival string, theirs time.Duration) {
	fmt.Printf("%s: kith %.1f s %s %.1f s ratio %.2f\n", name, ours.Seconds(), rival, theirs.Seconds(), float64(theirs)/float64(ours))
}

func (b *bench) measureWork(ctx context.Context) error {
	rates := make(map[string][]float64)
	for round := range b.Rounds {
		for _, system := range harness.InTurns(round, []string{kith, without}) {
			rate, err := b.workRate(ctx, system)
			if err != nil {
				return err
			}
			rates[system] = append(rates[system], rate)
		}
	}

	ours, theirs := harness.Median(rates[kith]), harness.Median(rates[without])
	fmt.Printf("%s: kith %.0f/s %s %.0f/s ratio %.2f\n", workDone, ours, without, theirs, ours/theirs)
	return nil
}

// workRate returns the units of work per second of all replicas.
func (b *bench) workRate(ctx context.Context, system string) (rate float64, err error) {
	l := load{Kind: sharded, Goroutines: workShards, Processors: b.load.Processors}
	if system == without {
		l.Kind = computing
	}
	t, err := b.newTrial(system, l, nil)
	if err != nil {
		return 0, err
	}
	defer t.close()
	if err := t.start(ctx, b.Window); err != nil {
		return 0, err
	}

	time.Sleep(time.Until(t.load.End))
	all, err := t.observe()
	for _, o := range all {
		rate += float64(o.Units) / b.Window.Seconds()
	}
	return rate, err
}

// beginTakeover stops a follower, and waits until its lock of kith has passed on. Those of etcd can
// take a minute, so other trials may run before finish, which waits for them and prints the times.
func (b *bench) beginTakeover(ctx context.Context) (finish func() error, err error) {
	t, err := b.newTrial(kith, load{Processors: b.load.Processors}, b.etcdServers)
	if err != nil {
		return nil, err
	}
	defer t.close()

	leader, err := t.Leader()
	if err != nil {
		return nil, err
	}
	holder := t.Follower(leader)
	if err := syscall.Kill(t.Servers[holder].PID(), syscall.SIGSTOP); err != nil {
		return nil, err
	}
	stopped := time.Now()

	awaited := rivals
	if b.Quick {
		awaited = []string{etcd}
	}
	theirs := make([]time.Duration, len(awaited))
	await := sync.OnceValue(func() error {
		ctx, cancel := context.WithTimeout(ctx, replyTimeout)
		defer cancel()
		return harness.Parallel(len(awaited), len(awaited), func(_, i int) error {
			_, err := lockEtcd(ctx, b.etcdServers, awaited[i], t.Member(holder))
			theirs[i] = time.Since(stopped)
			return err
		})
	})
	go await()

	err = t.Servers[leader].Call(replyTimeout, "acquire", acquireJob{lockName(t.Member(holder), kith)}, nil)
	ours := time.Since(stopped)
	return func() error {
		if err := await(); err != nil {
			return err
		}
		for i, rival := range awaited {
			printTimes(takeover, ours, rival, theirs[i])
		}
		return nil
	}, err
}
