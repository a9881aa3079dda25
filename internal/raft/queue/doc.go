// Package queue implements what locks and groups have in common: slots in the queues of the replicated state, from
// entering to leaving, as one node sees them. The state machine (internal/raft/state) decides their order.
//
// A slot holds when it is far enough ahead in its queue to have the lock or to lead. Entering a
// queue takes one log entry, and so does leaving it. In between, a node only watches its own copy
// of the state: the slot holds as soon as the node has applied the change that moved it up. So
// passing a lock on takes one entry, in which the holder leaves.
//
// A slot that its owner has given up must not stay in the queue, since it would block the slots
// behind it. So entering and leaving continue in the background, even if the caller does not wait.
// They continue until the cluster has answered, or until the session has ended, which removes all
// its slots.
//
// A slot's context ends before another slot can take its position (S11). It is a child of the
// context of a lease, which ends before the cluster can end the session. It also ends when the slot
// is revoked. A revoked slot stays in the queue until its holder leaves (S13).
package queue
