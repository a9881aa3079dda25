package live

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/kv"
)

// maxLookBack is how many revisions before the latest event a follower searches for earlier events.
const maxLookBack = 4 * ringEntries

// follower fills the feed's ring from one watch of the hub's key. Each change names the key's
// previous revision, so the follower detects every gap.
type follower struct {
	feed *feed
	// unseenDisconnect is the latest time at which a Disconnect that is not in the ring may have
	// arrived.
	unseenDisconnect time.Time

	cluster  string
	initial  kv.Revision // the key's revision when the follower began; changes up to it are history
	ring     *ring       // nil until the first write
	revision kv.Revision // the revision of the last write that ring covers
}

// run replays the key's history, and then follows it. It returns nil if a new follower has to begin:
// the watch has lost changes, the key was deleted, or the cluster may have been replaced.
func (w *follower) run(ctx context.Context) error {
	var err error
	if w.initial, err = w.createKey(ctx); err != nil {
		return err
	}

	consensus := w.feed.node.Status().Consensus
	if consensus == nil || consensus.ClusterID == "" { // the status can lag behind the first read
		return nil
	}
	w.cluster = consensus.ClusterID

	// Only a Resync shows how far back the history reaches, so try ever shorter distances. Each try
	// is cheap, because it reads the node's own copy. Knowing the exact limit would not help,
	// because each write moves the limit.
	for back := min(maxLookBack, w.initial-1); back > 0; back = back * 7 / 8 {
		if err := w.watch(ctx, w.initial-back); err != errForgotten {
			return err
		}
	}
	return w.watch(ctx, 0)
}

// createKey creates the hub's key if it is missing, so that there is a position before the first
// event. It returns the key's revision.
func (w *follower) createKey(ctx context.Context) (kv.Revision, error) {
	store, key := w.feed.node.KV(), w.feed.key
	for {
		current, err := store.Get(ctx, key)
		if !errors.Is(err, kv.ErrNotFound) {
			return current.Revision, err
		}

		create := kv.Txn().If(kv.IfAbsent().Of(key)).Then(kv.OpSet(key, nil))
		if _, err := store.Commit(ctx, create); err != nil {
			return 0, err
		}
	}
}

var errForgotten = errors.New("the history does not reach back to the revision")

// watch applies the changes after a revision, or from the current value if the revision is 0. It
// returns errForgotten if the history does not reach back to the revision. Its other results are the
// same as run's.
func (w *follower) watch(ctx context.Context, after kv.Revision) error {
	for c, err := range w.feed.node.KV().Stale().WatchKey(ctx, w.feed.key, after) {
		if err != nil {
			return err
		}

		switch c.Kind {
		case kv.Written:
			if w.ring != nil && c.Previous != 0 && c.Previous != w.revision {
				return nil
			}
			w.apply(c)
		case kv.Deleted, kv.Expired:
			if c.Revision > w.initial {
				return nil
			}
		case kv.Resync:
			if w.ring == nil && after != 0 {
				return errForgotten
			}
			return nil
		case kv.Synced:
			if w.ring == nil { // the key was deleted meanwhile
				return nil
			}
		}
	}
	return nil
}

// apply adds a write to the ring. If streams cannot continue across the write, apply starts a new
// ring after it.
func (w *follower) apply(c kv.Change) {
	records, err := w.feed.codec.Decode(c.Value)
	isNew := c.Revision > w.initial
	if err != nil && isNew && len(c.Value) > 0 {
		w.feed.reports.report(unreadableValue, err)
	}

	// Previous is 0 if the write has created the key, or if the history has only the key's current
	// value.
	if len(records) == 0 || c.Previous == 0 {
		if isNew {
			w.unseenDisconnect = time.Now()
		}
		w.ring = newRing(w.cluster, c.Revision, w.unseenDisconnect)
	} else {
		if w.ring == nil {
			w.ring = newRing(w.cluster, c.Previous, w.unseenDisconnect)
		}

		entries := newEntries(c.Revision, records)
		for _, e := range entries {
			e.replayed = !isNew
		}
		w.ring.add(entries)
	}

	w.revision = c.Revision
	w.feed.update(w.ring, w.revision)
}
