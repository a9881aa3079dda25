package main

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	watchers     = 1000
	watchChanges = 7 // in each round
	// watchPause is the time between two changes, in which all watchers wait again.
	watchPause = 100 * time.Millisecond
	// watchLimit limits a round, which may first open a connection for each watcher.
	watchLimit = time.Minute
)

func watchName(separate bool, path string) string {
	if separate {
		return fmt.Sprintf("change to 99 %% of %d watchers with their own clients%s", watchers, path)
	}
	return fmt.Sprintf("change to 99 %% of %d watchers of its key%s", watchers, path)
}

// watcher is implemented by connections that can watch a key.
type watcher interface {
	// watch calls changed after each change of the key until ctx ends.
	watch(ctx context.Context, key string, changed func()) error
}

// resizer is implemented by clients whose callers share connections.
type resizer interface {
	// resized returns a new client with up to n connections to a server, and a function that closes it.
	resized(ctx context.Context, n int) (client, func(), error)
}

// watchJob changes a key that many callers watch.
type watchJob struct {
	Node     int
	Separate bool // each caller has its own client and connection
}

// ProfileName implements [harness.Profiled].
func (q *watchJob) ProfileName() string { return fmt.Sprintf("watchers-separate-%v", q.Separate) }

// Run returns a *time.Duration: the time from a put until 99 % of the callers know of it, the median of all puts.
func (q *watchJob) Run(ctx context.Context, c client) (any, error) {
	if q.Separate {
		separate, stop, err := c.(resizer).resized(ctx, watchers)
		if err != nil {
			return nil, err
		}
		defer stop()
		c = separate
	}

	conns, err := c.conns(ctx, q.Node, watchers)
	if err != nil {
		return nil, err
	}
	key, value := "watched", bytes.Repeat([]byte("v"), valueSize) // text, as most values that programs watch
	if err := conns[0].put(ctx, key, value); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	seen, failed := make(chan time.Time, 100*watchers), make(chan error, watchers)
	var begun atomic.Int32 // watchers that have seen a change
	for _, conn := range conns {
		w, ok := conn.(watcher)
		if !ok {
			return nil, fmt.Errorf("%T cannot watch", conn)
		}
		begin := sync.OnceFunc(func() { begun.Add(1) })
		watching.Go(func() { failed <- w.watch(ctx, key, func() { begin(); seen <- time.Now() }) })
	}

	var took []time.Duration
	for len(took) < watchChanges {
		time.Sleep(watchPause)
		for len(seen) > 0 { // the slowest watchers of the last change
			<-seen
		}
		counts, start := begun.Load() == watchers, time.Now()
		if err := conns[0].put(ctx, key, value); err != nil {
			return nil, err
		}
		if !counts && len(failed) == 0 {
			continue
		}

		var last time.Time
		for range watchers * 99 / 100 {
			select {
			case last = <-seen:
			case err := <-failed:
				return nil, fmt.Errorf("a watch ended: %w", err)
			case <-time.After(harness.DrainTimeout):
				return nil, fmt.Errorf("a change has not reached all watchers within %v", harness.DrainTimeout)
			}
		}
		took = append(took, last.Sub(start))
	}
	slices.Sort(took)
	return &took[len(took)/2], nil
}

// measureWatchers measures the systems whose clients can watch keys from another process.
func (b *bench) measureWatchers() error {
	if err := b.watchRounds(false); err != nil {
		return err
	}
	return b.watchRounds(true)
}

func (b *bench) watchRounds(separate bool) error {
	for round := range b.Rounds {
		for _, sys := range harness.InTurns(round, b.systems) {
			wanted := slices.ContainsFunc(b.filter.PathsOf(sys), func(path string) bool { return b.filter.Match(watchName(separate, path)) })
			if !wanted || sys.Embedded || sys.Name == "nats" || sys.Name == etcdJSON {
				continue
			}

			took, err := b.watchOnce(sys, separate)
			if err != nil {
				return err
			}
			harness.Progress("%d watchers, round %d of %d: %s%s %s", watchers, round+1, b.Rounds, sys.Name, sys.Path, harness.FormatDuration(took))
			b.report.AddMetric(watchName(separate, ""), "ms", sys, harness.Milliseconds(took))
		}
	}
	return nil
}

func (b *bench) watchOnce(sys *harness.System, separate bool) (took time.Duration, err error) {
	if err := sys.Cluster.Resume(); err != nil {
		return 0, err
	}
	leader, err := sys.Cluster.Leader()
	if err != nil {
		return 0, err
	}
	if err := sys.Worker(leader).Call(watchLimit, "watch", &watchJob{leader, separate}, &took); err != nil {
		return 0, err
	}
	return took, sys.Cluster.Pause()
}
