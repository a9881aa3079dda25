// Package queue implements what locks and groups have in common: slots in the queues of the
// replicated state. It follows each slot of this node from entering a queue to leaving it. The
// state machine (internal/raft/state) decides the order of the slots.
//
// A slot "holds" when it is far enough ahead in its queue to have the lock or to lead the group.
// Entering a queue takes one log entry, and so does leaving it. In between, a node only watches its
// own copy of the state: the slot holds as soon as the node has applied the change that moved the
// slot up. So passing a lock to the next slot takes only one entry, in which the holder leaves.
//
// A slot that its owner has given up must not stay in the queue, because it would block the slots
// behind it. So entering and leaving continue in the background, even if the caller does not wait.
// Both continue until the cluster has answered, or until the session has ended. The end of a
// session removes all of the session's slots.
//
// A slot's context ends before another slot can take its position (S11). It is a child of the
// lease's context. A lease is the period in which this node can rely on its session, and it ends
// before the cluster can end the session. The slot's context also ends when the slot is revoked. A
// revoked slot stays in the queue until its holder leaves (S13).
package queue
