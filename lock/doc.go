// Package lock provides locks and semaphores for the whole cluster. kith's Node.Lock returns them.
//
//	held, err := node.Lock("migrate").Acquire(ctx)
//	if err != nil {
//		return err
//	}
//	defer held.Release(context.WithoutCancel(ctx))
//	err = migrate(held.Context())
//
// # Guarantees
//
// At most one caller holds the lock, or at most n callers with [Limit]. Callers get the lock in
// order of arrival. Their queue is replicated: it survives crashes of leaders, and restarts of all
// nodes.
//
// A lock is held until it is released or the session of its node ends. [Held.Context] ends before
// another caller can get the lock: the holder counts its session's TTL from the moment at which it
// sent its last renewal, and the cluster waits longer than that. So programs that do the protected
// work with this context never work at the same time.
//
// # Fencing tokens
//
// A process can be paused after it has checked the context and before it writes. The garbage
// collector, a debugger or a hypervisor can cause such a pause. When the process continues, another
// process may hold the lock. No lock can prevent that. But a store can refuse the late write,
// because every holder has a higher [Held.Token] than all earlier holders. Use kv.IfHeld for kith's
// own keys, and [Fence] for other stores. With a limit above one, holders with different tokens
// work at the same time: use only kv.IfHeld.
//
// # Losing a lock
//
// The cause of [Held.Context] says why it ended:
//
//   - kith.ErrSessionEnded: the node could not renew its session in time, because it was cut off,
//     paused or asleep.
//   - [ErrRevoked]: another caller has asked the holder to release the lock.
//   - kith.ErrClosed: the node was closed.
//   - [ErrReleased]: the holder has called Release.
//
// A revoked lock still belongs to its holder until Release. In the other cases, a lock from a Node
// is gone. A lock from a kith.Client stays held until Release is called or the client's session
// ends.
//
// Callers that stop waiting leave nothing behind: their slots in the queue are removed in the background if necessary.
package lock
