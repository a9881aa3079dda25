// Package journal keeps the state of a shard in the cluster's keys, as a snapshot and the events
// since. shard.OpenJournal is its public form, and docs/files.md describes the keys.
//
// # Writes
//
// One goroutine writes for a journal, one transaction at a time. Each has two conditions: the shard
// is held, and the key "head" is at the revision that the writer knows.
//
// The first condition makes loading cheap. All writes of former owners that will ever take effect
// came before the change that passed the lock on. So a new owner writes nothing to fence them, and a
// node, which has applied that change, reads its own copy without asking the cluster.
//
// The second one resolves unknown outcomes. The writer gives the head a new revision, after which
// the earlier attempt cannot take effect any more, and then looks whether it has. That needs no room
// in the quota.
//
// Neither notices a change of the other keys from outside. So the writer checks them after each
// write, before it acknowledges that (log.verify).
//
// # Requests
//
// An event is stored with its request ID, and the next owner computes its result again. A snapshot
// has the recent IDs with their results. The writer answers a repeated ID without a write, so a
// replay never skips an event, and owners need not agree on how long IDs are kept.
//
// # Files
//
// layout.go has the keys and their decoders, log.go the writes, and codec.go the encoding of values.
// replay.go runs the user's function under watchdog.go. journal.go and calls.go have the callers'
// side, writer.go the goroutine, and requests.go the IDs. admin.go, export.go and reshard.go work on
// journals without an owner.
package journal
