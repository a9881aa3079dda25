// Package plan decides when the shards of a set need a new plan, and which worker gets which shard.
// It reads no clock, sets no timer and does no I/O. The scripts in testdata show it at work.
//
// Every worker has a [View] of its set. The oldest worker also uses a [Planner]: [Planner.Decide]
// says whether a plan is due and when to ask again, and [Planner.Make] makes the plan.
//
// # Which workers a plan has
//
// A plan includes all workers that agree with the planner on the number of shards and are not
// leaving. The exception is a new worker on a flapping node, which is a node that keeps losing its
// workers. Such a worker is included only after it has stayed for [rules.Flaps.Delay]. The delay is
// 2 s if the node has lost a worker twice, and 4 s if it has lost one three times. There is no
// delay if no other worker is in good standing; see [View.Standing].
//
// # When a plan is due
//
// The first of these rules that applies decides:
//
//  1. Without workers, no plan is due.
//  2. If none of the workers is in the current plan, the set is starting. No plan is due until
//     there are enough workers. The required number is the highest MinWorkers that any of them has
//     set, but no more than the last plan had. If a worker is resuming after a lost session, this
//     wait ends 5 s after that worker has joined.
//  3. If a worker of the plan is gone or leaving, a plan is due at once.
//  4. A plan is due 300 ms after the first new worker has joined, so that workers that start
//     together cause one rebalance. Every plan includes all new workers, however recently they have
//     joined.
//  5. If a worker has changed, a plan is due 50 ms after the last plan, plus 30 µs for each shard.
//     The change can be in the worker's standing, in its zone, or in what it reports: trials,
//     failed shards and slow loads. (A trial is one attempt that shows whether a worker or a shard
//     has recovered.) A worker that has just become the planner plans at once.
//  6. The plan's ledger records failed shards and the deaths of their owners. Nothing notifies the
//     planner when such a shard has recovered, so the planner reviews the ledger periodically.
//     While shards fail or are suspected of crashes, a review is due after 1 s, plus 150 µs for
//     each shard. While a death counts against a shard that is not a suspect, a review is due after
//     10 s; a single death counts for 15 minutes. If the ledger has only deaths that no longer
//     count against any shard, a review is due after 15 minutes.
//
// The times in rules 5 and 6 count from the last call of Make, even if that call kept the plan. If
// nodes are busy, two waits grow with the scheduling delay; see [Facts].Delay. The 5 s of rule 2
// grow by ten times that delay, and the 300 ms of rule 4 grow by four times that delay. During that
// extra time, Decide asks to be called again within 500 ms, because the nodes may stop being busy.
//
// # Who gets which shard
//
// The workers in good standing share the shards by weight, within their limits and with the fewest
// moves. If there is no such worker, the shards go to all workers that are not drained.
// [record.Standing] says which shards the other workers keep. A shard is kept away from workers on
// which it has failed. Shards that are suspected of crashes run on separate workers, and a
// quarantined shard has an owner only during a trial; see package rules.
//
// Successors are chosen so that the shards are balanced again when a worker or a zone is gone. A
// successor is in another zone than the owner, if possible. If several workers qualify, the planner
// picks the one that is the successor of the fewest shards, relative to its weight. That also
// spreads the shards when several workers are lost. A successor is replaced only if another worker
// would still be the successor of fewer shards after the change.
package plan
