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
// Most programs need only [Set.Run], [Set.Call] and [Shard]. Skip Manager, Parts and the methods
// JournalHost and JournalAdmin: they connect the packages of kith.
//
// # Ownership
//
// Each shard is a lock, and has the guarantees of package lock: the context of an owner ends before
// the next owner starts, and each owner has a higher fencing token than the one before. Without a
// majority of the voters, all shards stop.
//
// The oldest worker plans an owner and a successor for each shard, so the end of a session passes
// all its shards on at once. A wrong or old plan costs balance, never safety.
//
// # Balance
//
// Shards are spread by weight, with the fewest moves. Failing or stuck shards disturb the balance,
// as do workers that fail, flap, are drained or are full. Unequal weights can cause a few more
// moves. So do sets with fewer than two shards per worker, on nodes with four sets or more.
//
// Successors are spread by weight, as far as the loss of one worker or zone still leaves the shards
// balanced. So if few workers are below their share, they are the successors of most shards. The small
// sets above also have few successors. [MaxShards] limits what such a worker takes over.
//
// A shard that loses its owner waits for the next plan if its successor fails too, if it is
// suspected of crashes, or if the quota of locks is almost used up.
//
// # Failures
//
// A shard whose function fails goes to another worker. One that keeps failing or killing its owners
// is quarantined; see [Set.Retry]. A worker whose shards keep failing gets no others, except for a
// trial. A fault that all workers share makes no node unready. [Set.Status] shows all of that.
//
// # Limits of the quarantine
//
// A shard that crashes its process is quarantined after five crashes at the earliest. Each crash must
// come within 15 minutes of the previous one or, on a single node, within 30 s of the start. Other
// shards that are suspected of the crashes may wait meanwhile.
//
// If workers also die for other reasons, as on spot machines, the shard's owners must die clearly
// faster than the others. That can take three times as many crashes, and a slower killer may not be
// found. Neither may several killers on three or four workers. A roll-out that ends workers by Close
// or a kill counts as such deaths; one by Leave does not.
//
// Random kills can still quarantine a sound shard, until its first trial after 15 s. In simulations
// that happens in up to a tenth of all series of 100 kills, and more often beside a killer.
//
// Crashes do not count if three or more workers are lost at once and none is left. Nor do they count
// against a shard that returns errors together with others. If several shards begin to fail together,
// and no other shard starts well meanwhile, kith assumes a fault that all workers share.
//
// An owner that only loses its session counts as dead until it is back, because a shard can stall its
// process before it kills it.
//
// # Two signals
//
// [Shard.Draining] asks the owner to finish. The shard is still owned, so a last write under
// kv.IfHeld works. The end of the context means that the shard is lost: stop at once.
//
// # State
//
// [OpenMachine] keeps state that follows a shard to its next owner, also after a crash. [Do] applies
// an event to it exactly once, from any node. [Reshard] changes the number of shards.
package shard
