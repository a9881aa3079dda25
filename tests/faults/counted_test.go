package faults_test

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/tests/sim"
)

// A miss is a kind of harm that kith avoids where it can. Only Containment rules it out.
type miss string

// tests/repeat/limits.go has the limit of each.
const (
	lostSession       miss = "lost session"
	secondLostSession miss = "second lost session"
	lostClientSession miss = "lost session of a client"
	lateProgress      miss = "late progress"
	lateTakeover      miss = "late takeover"
	lateFinding       miss = "late finding"
	extraElection     miss = "extra election"
	manyElections     miss = "three extra elections"
	extraMove         miss = "extra move of a shard"
	suspectShard      miss = "suspicion of a sound shard"
)

// A tally is the kind of cluster for which misses are counted. There are two, so that the frequent
// misses of slow clusters hide none in ordinary ones.
type tally string

const (
	strict           tally = "" // counts nothing: a miss fails the test
	ordinaryClusters tally = "ordinary"
	slowOrTuned      tally = "slow or tuned"
)

// add logs a miss in the form that tests/repeat counts. A nil cause does nothing.
func (y tally) add(t *testing.T, m miss, cause error) {
	t.Helper()
	switch {
	case cause == nil:
	case y == strict:
		t.Errorf("%s: %v", m, cause)
	default:
		t.Logf("counted \"%s, %s\": %v", m, y, cause)
	}
}

// await adds a miss unless check passes now, and fails the test unless it passes within the limit.
func (y tally) await(t *testing.T, m miss, limit time.Duration, check func() error) {
	t.Helper()
	if err := check(); err != nil {
		y.add(t, m, err)
		eventually(t, limit, check)
	}
}

// eventually fails the test unless check passes within the limit. The pauses grow, because a check can
// cost the simulation more than time does.
func eventually(t *testing.T, limit time.Duration, check func() error) {
	t.Helper()
	due := time.Now().Add(limit)
	for pause := time.Second; ; pause = min(2*pause, 8*time.Second) {
		time.Sleep(min(pause, time.Until(due)))
		last := !time.Now().Before(due)
		if err := check(); err == nil {
			return
		} else if last {
			t.Errorf("after %v: %v", limit, err)
			return
		}
	}
}

// deadTime is how long a connected majority may commit nothing, whatever the faults are.
const deadTime = 5 * time.Minute

// checkWrites adds a miss for each node that does not write within its limit, and reports whether
// there was none. It fails the test if no node writes within deadTime.
func (y tally) checkWrites(t *testing.T, nodes []*kith.Node, limit func(*kith.Node) time.Duration) bool {
	t.Helper()
	errs := onEach(nodes, func(n *kith.Node) error { return tryWrite(t, n, limit(n)) })
	y.add(t, lateProgress, errors.Join(errs...))

	if !slices.Contains(errs, nil) {
		again := onEach(nodes, func(n *kith.Node) error { return tryWrite(t, n, deadTime) })
		if !slices.Contains(again, nil) {
			t.Errorf("a connected majority commits nothing:\n%v", errors.Join(again...))
		}
	}
	return errors.Join(errs...) == nil
}

// within gives all nodes the same limit.
func within(limit time.Duration) func(*kith.Node) time.Duration {
	return func(*kith.Node) time.Duration { return limit }
}

func tryWrite(t *testing.T, n *kith.Node, limit time.Duration) error {
	if _, err := n.KV().Set(sim.WithTimeout(t, limit), "progress", nil); err != nil {
		return fmt.Errorf("%s has not written within %v: %w", n.Name(), limit, err)
	}
	return nil
}

// onEach calls fn for all nodes at once, and returns the results in their order.
func onEach(nodes []*kith.Node, fn func(*kith.Node) error) []error {
	var wg sync.WaitGroup
	errs := make([]error, len(nodes))
	for i, n := range nodes {
		wg.Go(func() { errs[i] = fn(n) })
	}
	wg.Wait()
	return errs
}
