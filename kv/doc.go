// Package kv reads and writes the cluster's replicated keys. kith's Node.KV returns a [Store].
//
//	store := node.KV()
//	revision, err := store.Set(ctx, "config/limit", []byte("100"))
//	entry, err := store.Get(ctx, "config/limit")
//	revision, err = store.Set(ctx, "config/limit", []byte("200"), kv.IfRevision(entry.Revision))
//
// Keys are UTF-8 text in bytewise order. [Store.List], [Store.Watch] and [Store.DeletePrefix] take prefixes, so
// names like "config/limit" form directories. Values are bytes; [Typed] stores Go values, and [Encrypted]
// encrypts them. Every node keeps all keys in memory.
//
// # Revisions
//
// One counter numbers the changes of the whole cluster: of keys, locks, groups, sessions and
// named events ([Event]). A transaction is one change. A key is at the revision of its last change,
// and no revision is used twice. So if a key is still at the revision that you have read, the key
// has not changed after your read. [Store.Update] and [IfRevision] rely on that. [IfUnchanged]
// makes the same check for all keys with a prefix.
//
// # Counters
//
// [Store.Add] changes a number in one step, even if many callers share the key. A [Bound] keeps the
// number within a limit:
//
//	count, err := store.Add(ctx, "stock/"+item, -1, kv.AtLeast(0))
//
// To limit a rate, use package [github.com/kith-go/kith/ratelimit].
//
// # Reads
//
// Reads are linearizable on every node: they return every write that was acknowledged before the
// call. A majority confirms each read, and concurrent reads share one round of messages.
// [Store.Stale] reads this node's own copy without asking the cluster; that copy may be old on a
// node that is cut off. [Store.Snapshot] serves several reads at one revision.
//
// # Outcomes
//
// A write that returns a revision is on the disks of a majority and applied on this node. Every
// error contains an outcome, which kith.OutcomeOf returns: NotDone if the write had no effect, Done
// if it has taken effect, or Unknown if it may have taken effect or may still do so. The crash of a
// leader causes no error: the node sends the write again, and it takes effect once. Unknown
// outcomes mostly result from the caller's own deadline.
//
// # Watches
//
// [Store.Watch] streams the current state and then every change in order. If the cluster no longer remembers the
// changes that a slow reader needs, the stream says so with [Resync] and begins again with the current state. To keep a copy:
//
//	for c, err := range store.Watch(ctx, "config/", 0) {
//		switch {
//		case err != nil:
//			return err
//		case c.Kind == kv.Resync:
//			clear(config)
//		case c.Kind == kv.Written:
//			config[c.Key] = c.Value
//		case c.Kind == kv.Deleted, c.Kind == kv.Expired:
//			delete(config, c.Key)
//		}
//		if c.Last { // of a transaction
//			publish(maps.Clone(config))
//		}
//	}
//
// [View.FollowAll] does this for typed values, and [View.Follow] for one, such as a configuration.
//
// # Keys that disappear
//
// [Ephemeral] keys are deleted when the session of the node that wrote them ends: when the node
// leaves or crashes, or after it was silent for the session's TTL. Keys with a [TTL] expire by a
// clock that the leader keeps, so wall clocks do not matter. That clock can stand still while there
// is no leader.
//
// # Fencing
//
// A process that was paused can continue as the holder of a lock that it has lost. With [IfHeld], a write takes effect only if
// the lock is still held when the write is committed.
package kv
