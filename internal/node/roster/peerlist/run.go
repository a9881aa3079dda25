package peerlist

import (
	"context"
	"sync"
	"time"

	"github.com/kith-go/kith/peers"
)

// followPause is the interval between checks of the lists while the current list can change without
// a notification. It also applies after a write, because the file watcher misses an edit that
// immediately restores the former content.
const followPause = time.Second

// Run follows the agreed list, and takes part in the count, until ctx ends. While the cluster has a
// leader and the lists agree, it only waits for changes.
func (r *Reconciler) Run(ctx context.Context) {
	changed, cancel := r.cluster.WatchPeers()
	defer cancel()

	// These goroutines wait for other nodes and for the server, which must not delay follow.
	var others sync.WaitGroup
	defer others.Wait()
	others.Go(func() { r.takePart(ctx) })
	if r.source.Syncer != nil {
		others.Go(func() { r.fetch(ctx) })
	}

	var warn <-chan time.Time
	if r.IsAway() {
		warn = time.After(cutOffTime)
	}

	for ctx.Err() == nil {
		var again <-chan time.Time
		if !r.follow(ctx) {
			again = time.After(followPause)
		}

		select {
		case <-changed:
		case <-r.edited:
		case <-again:
		case <-warn:
			if former := r.FormerEntry(); former != nil {
				r.log.Warn("this node has a new address and dials no member, because its state may be a copy",
					"former_address", former.Host(), "remedy", "if it has moved, run `"+MoveCommand(former, r.self)+"` on another member")
			}
		case <-ctx.Done():
		}
	}
}

// follow applies and stores the current list. It returns true if it need not be called again until
// something changes.
func (r *Reconciler) follow(ctx context.Context) (done bool) {
	r.readFile()

	r.applying.Lock()
	_, agreed, current, revision := r.lists()
	if !Same(r.applied, current) {
		r.applied = current
		if err := r.apply(current); err != nil && ctx.Err() == nil {
			r.log.Warn("the cluster's peers list cannot be used", "error", err)
		}
	}
	r.applying.Unlock()

	done = r.cluster.Leader() != ""
	if agreed == nil {
		return done
	}
	if server := r.source.Syncer; server != nil {
		server.SetAllowShrink(true) // from now on decide protects the members
	}

	// A list without this node is not stored, because the node may have to restart before it has
	// handed over its vote.
	done = done && current == agreed
	if self, err := agreed.Get(r.self.Name); err == nil {
		wrote := !HasVacated(self) && r.writeBack(ctx, agreed)
		done = r.saveLists(agreed) && done && !wrote
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	r.followed = revision
	return done
}

// saveLists stores the lists for the next start, and reports whether it has.
func (r *Reconciler) saveLists(agreed *peers.Peers) bool {
	r.mu.Lock()
	before, next := r.base, Base{Read: r.own, Agreed: agreed}
	if (r.foreign != nil || r.listless && r.away) && before.Read != nil {
		next.Read = before.Read
	}
	r.mu.Unlock()

	same := before.Read != nil && before.Agreed != nil && Same(before.Read, next.Read) && Same(before.Agreed, agreed)
	return same && !before.Discovered || r.save(next)
}
