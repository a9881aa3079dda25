package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/kith-go/kith/bench/harness"
)

const (
	watchedKey = "watched"
	// changePause is the time between two changes, in which all watchers wait again.
	changePause = 50 * time.Millisecond
)

// measureChanges measures how long a change takes to reach the last of the watchers. All processes
// read the same wall clock.
func (b *bench) measureChanges(sys *harness.System, c *harness.Cluster, watchers []*harness.Child) error {
	if err := callAll(watchers, "watch", watchJob{Changes: b.changes}, nil); err != nil {
		return err
	}
	leader, err := c.Leader()
	if err != nil {
		return err
	}

	var written []time.Time
	limit := time.Duration(b.changes)*10*changePause + harness.RecoveryTimeout
	if err := c.Worker(leader).Call(limit, "change", changeJob{Node: leader, Changes: b.changes}, &written); err != nil {
		return err
	}
	seen := make([][]time.Time, len(watchers))
	if err := callAll(watchers, "seen", seenJob{}, func(i int) any { return &seen[i] }); err != nil {
		return err
	}

	took := untilAll(written, seen)
	b.add("a change reaches all observers, p50", "ms", sys, harness.Milliseconds(percentile(took, 50)))
	b.add("a change reaches all observers, p99", "ms", sys, harness.Milliseconds(percentile(took, 99)))
	return nil
}

// untilAll returns for each change the time until the last watcher has seen it.
func untilAll(written []time.Time, seen [][]time.Time) []time.Duration {
	took := make([]time.Duration, len(written))
	for _, watcher := range seen {
		for i, at := range watcher {
			took[i] = max(took[i], at.Sub(written[i]))
		}
	}
	return took
}

// percentile returns the smallest value that p percent of the values do not exceed.
func percentile(values []time.Duration, p int) time.Duration {
	return slices.Sorted(slices.Values(values))[(len(values)*p+99)/100-1]
}

// changeJob changes the watched key. Its result is when each write began.
type changeJob struct{ Node, Changes int }

func (j *changeJob) Run(ctx context.Context, c client) (any, error) {
	var began []time.Time
	for i := range j.Changes {
		time.Sleep(changePause)
		began = append(began, time.Now())
		if err := c.put(ctx, j.Node, watchedKey, []byte(strconv.Itoa(i))); err != nil {
			return nil, err
		}
	}

	time.Sleep(changePause) // the collection of results must not delay the last change
	return began, nil
}

// watched is the result of this process's watch, which outlasts the job that starts it.
var watched = make(chan watchResult, 1)

type watchResult struct {
	seen []time.Time
	err  error
}

// watchJob starts to watch the key, and returns when the watch is in place.
type watchJob struct{ Changes int }

func (j *watchJob) Run(ctx context.Context, c client) (any, error) {
	next, err := c.watch(ctx, watchedKey)
	if err != nil {
		return nil, err
	}

	go func() {
		var r watchResult
		for i := 0; i < j.Changes && r.err == nil; i++ {
			var value string
			if value, r.err = next(); r.err == nil && value != strconv.Itoa(i) {
				r.err = fmt.Errorf("change %d has the value %q", i, value)
			}
			r.seen = append(r.seen, time.Now())
		}
		watched <- r
	}()
	return nil, nil
}

// seenJob waits until the watch has received all changes. Its result is when each one arrived.
type seenJob struct{}

func (*seenJob) Run(context.Context, client) (any, error) {
	r := <-watched
	return r.seen, r.err
}
