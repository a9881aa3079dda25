package raftnode

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/consensus"
)

// The start of an observer costs each voter several handshakes, and every node some gossip. If a
// hundred start at once and the voters are short of processor time, those handshakes time out and are
// repeated, and none gets in. So a member lets a few begin at a time, as fast as they get registered.

const (
	// maxStarting is how many observers a member lets start at a time.
	maxStarting = 2
	// startPatience is how long one of them keeps the next one waiting.
	startPatience = 2 * time.Second
	// restPerRead is the pause before each, in multiples of the time that a read takes.
	restPerRead = 4
)

// observerQueue is the observers that this node has let start, and that are not registered yet.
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

	// A read takes the way of a renewal. The longer that is, the less can be added.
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
