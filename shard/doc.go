// Package shard spreads work over the replicas of a service, so that each part has one owner.
//
// Every replica runs the same function for each shard that it owns:
//
//	tenants := node.Shards("tenants", 256)
//	err := tenants.Run(ctx, func(ctx context.Context, s *shard.Shard) error {
//		part := load(ctx, s.Index())
//		s.Handle(part.serve)
//		<-s.Draining()
//		return part.save(ctx, kv.IfHeld(s))
//	})
//
// Any node calls the owner of a key:
//
//	reply, err := tenants.Call(ctx, "acme", body)
//
// # Ownership
//
// Each shard is a lock, and has the guarantees of package lock: the context of an owner ends before
// the next owner starts, and each owner has a higher fencing token than the one before. Without a
// majority of the voters, all shards stop.
//
// The workers, one for each call of [Set.Run], form a group. Its leader writes a plan that names
// the owner and the successor of each shard. Both enter the queue of the shard's lock. So the end
// of a session passes all its shards on at once, without the planner. A wrong or old plan costs
// balance, never safety.
//
// Each worker reports in its slot of the group which shards have failed there, and which nodes it
// cannot call. The planner keeps shards away from workers that fail, cannot be called, are drained,
// or are at their [MaxShards].
//
// # Two signals
//
// [Shard.Draining] asks the owner to finish. The shard is still owned, so a last write under
// kv.IfHeld works. The end of the context means that the shard is lost: stop at once.
//
// # State
//
// [OpenJournal] keeps state that follows a shard to its next owner, also after a crash.
package shard
