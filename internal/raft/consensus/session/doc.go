// Package session keeps sessions alive, and decides when they end (S11). [Manager] is the side of
// the holders, on each node. [Leases] is the side of the leader.
//
// The deadlines of sessions are not in the log. The leader keeps them by its own clock, and confirms
// a renewal only after a majority has confirmed that it still leads. The holder counts from when it
// sent the renewal. Clocks run through suspend, and may be wrong by [ClockError].
//
// # When renewals pause
//
// A node that cannot use its locks stops renewing (S21). In a busy program, these times grow by
// scheduling delays. Renewals pause while:
//
//   - the node is Hung or Unfed; package condition has the times;
//   - it has not applied the session's last grant or revocation, 2 s after the leader named that
//     revision in a confirmation;
//   - it lacks an entry that it knew to be committed 2 s before the last confirmation. This applies
//     only with a leader of 0.5.0 or earlier, which names no revision.
//
// # From delays to a TTL
//
// A node's own session must outlast the replacement of a silent leader, so it stretches while that
// would be slow (S22). The script testdata/ttl.txt of package consensus runs through these steps:
//
//  1. Each node measures its scheduling delay, the highest that two recent probes have shown
//     (late.Meter).
//  2. On each tick, a member also computes its slowness: 12 rounds to a majority and 8 fsyncs
//     (timeouts.Slowness), as far as that has lasted for 3 s (timeouts.Floor). Its reports carry both
//     to the other nodes (updateDelays in package consensus).
//  3. [Allow] picks the voters that count: the leader, and the fastest majority after one more failure.
//     That leaves out none of three voters, and the slowest of five unless two share a zone. The
//     [Allowance] has their two highest delays, Voters and Second, and the highest Slowness of them and
//     this node. So a node without a vote stretches only its own session.
//  4. Before each renewal, the node computes its need by the formula below (ttlFor and renewIfDue).
//  5. The configured TTL doubles until it covers the need, up to Config.LongestTTL (fit).
//  6. The node proposes a longer TTL at once, and relies on it after the commit. It asks for a shorter one
//     when 30 s have passed without the need. The log follows when the long renewals have run out (stretch).
//
// The need is the highest of:
//
//	4 election timeouts + 12 × (Voters + max(Second, own delay))
//	7 election timeouts + Slowness
//	3 × the time that renewals take
//
// By default, the election timeout is 500 ms, and the TTL is 5, 10, 20, 40 or 60 s. If one of three voters
// runs 400 ms late, the others need 6.8 s and get 10 s. It needs 11.6 s itself, and gets 20 s.
package session
