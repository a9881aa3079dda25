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
// [Each] runs one function for every key with a prefix, and chooses the shards for you.
//
// Most programs need only [Set.Run], [Set.Call] and [Shard]. Ignore Manager, Parts and the methods
// JournalHost and JournalAdmin: only other packages of kith use them.
//
// # Ownership
//
// Each shard is a lock, and has the guarantees of package lock: the context of an owner ends before
// the next owner starts, and each owner has a higher fencing token than the one before. Without a
// majority of the voters, all shards stop.
//
// Each call of Run is a worker. The oldest worker plans an owner and a successor for each shard. So
// when a worker's session ends, the successors take over all its shards at once. A wrong or
// outdated plan can unbalance the shards, but never gives a shard two owners.
//
// # Balance
//
// Shards are spread in proportion to the workers' weights, with the fewest moves. The result can be
// uneven while shards fail or are stuck. Workers that fail, keep restarting, are drained or are
// full can also make it uneven. Two cases can cause a few extra moves: unequal weights, and small
// sets. A set counts as small only if the nodes run four sets or more. It must also have fewer than
// two shards per worker.
//
// Successors are chosen so that the shards stay balanced after the loss of one worker or zone.
// Within that rule, they are spread by weight. So if only a few workers have less than their share,
// those workers are the successors of most shards, because a balanced takeover fills them up first.
// In small sets, too, a few workers are the successors of all shards. Use [MaxShards] to limit how
// many shards one worker takes over.
//
// In three cases, a shard that loses its owner must wait for the next plan: its successor has
// failed too, the shard is suspected of crashing its owners, or the quota of locks is almost used
// up.
//
// # Failures
//
// A shard whose function fails goes to another worker. A shard that keeps failing, or keeps
// crashing its owners, is quarantined; see [Set.Retry]. A worker whose shards keep failing gets no
// further shards, except one now and then as a trial. A fault that all workers share does not make
// any node unready. [Set.Status] shows all of that.
//
// Calls wait for a shard whose load hangs, until the [LoadTimeout]. If a new version of your program
// hangs while it loads, each updated worker blocks one shard. An owner counts as unreachable only if
// the nodes of most other workers cannot call it.
//
// A slow key does not delay other shards if the set's transport.Concurrency is 2 or more; see
// [HandlerOptions]. But all shards share the limits of a connection, and the limit on the bytes of
// waiting calls.
//
// # Limits of the quarantine
//
// A shard that crashes its process is quarantined after five crashes at the earliest. Each crash
// must come within 15 minutes of the previous one. If all workers are on one node, each crash must
// instead come within 30 s of the shard's start. Other shards that are suspected of the crashes may
// have no owner meanwhile.
//
// If workers also die for other reasons, as on spot machines, a shard is quarantined only if its
// owners die clearly faster than other workers. Detecting that can take three times as many
// crashes. kith may miss a shard that takes long to crash its owner, or several crashing shards in
// a set with only three or four workers. In a roll-out, workers that end by Close or are killed
// count as crashed. Workers that end by Leave do not.
//
// If workers are killed at random, a healthy shard can still be quarantined by mistake. That
// quarantine lasts until the shard is first tried again, after 15 s. In simulations with 100 kills
// each, the mistake occurs in up to a tenth of the runs. It occurs more often if another shard
// really does crash its owners.
//
// Crashes do not count if a set has three or more workers and loses all of them at once. Nor do
// they count against a shard that is one of several shards whose functions return errors. If
// several shards begin to fail together, and no other shard starts successfully meanwhile, kith
// assumes a fault that all workers share.
//
// An owner that has only lost its session counts as crashed until it rejoins the set. The reason is
// that a shard can first stall its owner's process, and crash it only later. The session then ends
// before the crash.
//
// # Two signals
//
// [Shard.Draining] asks the owner to finish. The shard is still owned, so a last write under
// kv.IfHeld works. The end of the context means that the shard is lost: stop at once.
//
// # State
//
// [OpenMachine] keeps state that follows a shard to its next owner, even after a crash. [Do] applies
// an event to it exactly once, from any node. [Reshard] changes the number of shards. The cluster
// forgets a set's number of shards when the last worker has gone, but journals keep that number.
package shard
