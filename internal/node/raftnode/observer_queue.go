package raftnode

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/consensus"
)

// Starting an observer costs each voter several handshakes, and every node some gossip. If a
// hundred observers start at once while the voters are short of CPU time, the handshakes time out
// and are retried, and no observer gets registered. So a member lets only a few observers start at
// a time, and admits the next when one is registered.

const (
	// maxStarting is how many observers a member lets start at a time.
	maxStarting = 2
	// startPatience is the longest time for which a starting observer keeps the next observer
	// waiting.
	startPatience = 2 * time.Second
	// restPerRead sets the pause before each observer starts, as a multiple of the duration of a
	// read.
	restPerRead = 4
)

// observerQueue tracks the observers that this node has allowed to start, and that are not
// registered yet.
type observerQueue struct {
	turn chan struct{} // a mutex that is granted in order; contains a token while locked

	starting map[string]time.Time // when each stops counting, by name; guarded by turn
}

func newObserverQueue() observerQueue {
	return observerQueue{turn: make(chan struct{}, 1), starting: make(map[string]time.Time)}
}

// awaitTurnToStart blocks until the observer with this name may start, or ctx ends.
func (n *Node) awaitTurnToStart(ctx context.Context, replica *consensus.Replica, name string) error {
	q := &n.observerQueue
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}

	// A read takes the same path as a session renewal. The longer it takes, the less extra load the
	// cluster can accept.
	began := time.Now()
	if err := replica.Barrier(ctx); err != nil {
		return err
	}
	if !wakeup.Sleep(ctx, min(restPerRead*time.Since(began), startPatience)) {
		return context.Cause(ctx)
	}

	changed, cancel := n.WatchObservers()
	defer cancel()
	for {
		registered := replica.Observers()
		maps.DeleteFunc(q.starting, func(other string, until time.Time) bool {
			return !time.Now().Before(until) ||
				slices.ContainsFunc(registered, func(o consensus.ObserverStatus) bool { return o.Name == other })
		})
		if len(q.starting) < maxStarting {
			q.starting[name] = time.Now().Add(startPatience)
			return nil
		}

		select {
		case <-changed:
		case <-time.After(time.Until(slices.MinFunc(slices.Collect(maps.Values(q.starting)), time.Time.Compare))):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
