// Package migrate converts a state directory of release 0.2.0 to the current format. A node calls
// [Run] when it starts. Everything that kith knows about the old format is in this package.
//
// # The log
//
// Nodes migrate on their own, each with the log that it has. A node cannot know whether the entries
// after its commit index were acknowledged, so it must neither apply nor drop them. The conversion
// therefore keeps the shape of the log, and leaves the decision to Raft:
//
//   - Raft IDs, roles, the term, the vote, and the terms of all entries stay. Each index grows by one,
//     because a member that joins later has the bootstrap record at index 1 and must get a snapshot.
//   - The state at the commit index becomes a snapshot.
//   - Each later entry becomes a statepb.Import, which describes its effect.
//
// The effects come from a copy of the rules of 0.2.0 ([machine]). Those rules differ from the
// current rules in quotas, in the limits of locks, and in conditions on locks, so the current state
// machine could accept a command that 0.2.0 refused, and every later revision would shift.
//
// An index and a term identify a log up to that point, and the conversion depends on nothing else.
// So all nodes convert an entry to the same bytes, and a node that applies the imports reaches the
// same state as a node whose snapshot is at a later index.
//
// # The state
//
// The converted state has the keys with their revisions and times of expiry, the events, the limits
// and the members. It has no sessions, and so no locks, groups or ephemeral keys. Their end counts
// as one change: the revision is that of 0.2.0 plus one, and the history of changes begins there.
//
// # The files
//
//  1. The new snapshot and log are written to snapshots.migrated and log.migrated, and the identity
//     is copied to identity.json.0.2.0. Release 0.2.0 can still run; the next attempt starts again.
//  2. The new identity replaces the old one, atomically. Release 0.2.0 refuses it.
//  3. The old snapshots and log are renamed to snapshots.0.2.0 and log.0.2.0, and the new ones take
//     their names. After a crash the next start completes this step.
package migrate
