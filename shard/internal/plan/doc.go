// Package plan decides when the shards of a set need a new plan, and which worker gets which shard.
// It reads no clock, sets no timer and does no I/O. The scripts in testdata show it at work.
//
// Every worker has a [View] of its set. The oldest one also uses a [Planner]: [Planner.Decide] says
// whether a plan is due and when to ask again, and [Planner.Make] makes it.
//
// # Which workers a plan has
//
// A plan has all members that use the set's count and are not leaving. A new worker on a node that flaps
// must first stay for [rules.Flaps.Delay]: 2 s after the node's second loss, 4 s after the third. It
// need not wait if none of the others is good.
//
// # When a plan is due
//
// The first of these rules that applies decides:
//
//  1. Without workers, no plan is due.
//  2. A set starts if none of its workers is in the present plan. Then no plan is due until it has the
//     highest MinWorkers of its workers, or as many workers as the last plan. If a worker resumes after a
//     lost session, that wait ends 5 s after it has joined.
//  3. If a worker of the plan is gone or leaving, a plan is due at once.
//  4. A plan is due 300 ms after the first new worker has joined, so that workers that start together
//     cause one rebalance. Any plan takes in all new workers, however recently they have joined.
//  5. If a worker of the plan has another standing or zone, or reports other trials, failed shards or slow
//     loads, a plan is due 50 ms after the last one, plus 30 µs for each shard. A planner that takes over
//     plans at once.
//  6. No signal says that a shard in the ledger runs well, so the ledger is reviewed. That is due after 1 s,
//     plus 150 µs for each shard, while shards fail or are suspects. It is due after 10 s while a death counts
//     against a shard, which lasts 15 minutes after a single one. It is due after 15 minutes while the ledger
//     has only closed deaths.
//
// The times of 5 and 6 count from the last call of Make, even if that has kept the plan. If nodes run late,
// the 5 s grow by ten scheduling delays and the 300 ms by four. During that extra time the planner wakes
// at most 500 ms after each call of Decide, since the delay may end.
//
// # Who gets which shard
//
// The good workers share the shards by weight, within their limits and with the fewest moves. Without a
// good worker, all that are not drained do. [record.Standing] says what the others keep. A shard avoids
// the workers on which it has failed. Suspects run apart, and a shard in quarantine has an owner only for
// a trial; see package rules.
//
// Successors are chosen so that the shards are balanced again when a worker or a zone is gone. They are in
// another zone than the owner, if possible. Where that leaves a choice, it falls on the worker that is the
// successor of the fewest shards for its weight, so that a loss of several workers is spread, too. A
// successor stays unless another would be less used even with its shard.
package plan
