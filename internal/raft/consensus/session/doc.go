// Package session keeps sessions alive, and decides when they end (S11). [Manager] is the side of
// the holders, on each node. [Leases] is the side of the leader.
//
// The deadlines of sessions are not in the log. The leader keeps them by its own clock, and
// confirms a renewal only after a majority has confirmed that it still leads. The holder counts the
// TTL from the moment at which it sent the renewal. The clocks keep running while a machine is
// suspended, and their rates may be wrong by [ClockError].
//
// # When renewals pause
//
// A node that cannot use its locks stops renewing its sessions (S21), so that other nodes get the
// locks. Renewals pause in these cases, whose times grow with the scheduling delay in a busy
// program:
//
//   - The node's disk hangs, or no entries arrive. Package condition calls that Hung and Unfed, and
//     has the times.
//   - The node is 2 s late in applying the session's last grant or revocation of a lock. The leader
//     names the revision of that change when it confirms a renewal, and the 2 s count from then.
//   - The node still lacks an entry that it knew to be committed 2 s before the last confirmation.
//     This rule replaces the previous one if the leader runs 0.5.0 or earlier, and so names no
//     revision.
//
// # From delays to a TTL
//
// A node's own session must outlast the replacement of a silent leader. While that replacement
// would be slow, the node stretches the session's TTL (S22). The script testdata/ttl.txt of package
// consensus runs through these steps:
//
//  1. Each node measures its scheduling delay. It uses the highest delay that at least two recent
//     probes have shown (late.Meter).
//  2. On each tick, a member also computes its slowness: the time of 12 round trips to a majority
//     and 8 fsyncs (timeouts.Slowness). It uses the lowest value of the last 3 s (timeouts.Floor).
//     It reports both values to the other nodes (updateDelays in package consensus).
//  3. [Allow] picks the voters whose delays matter: the leader, and the fastest majority that would
//     remain after any one further failure. With three voters, all matter. With five, the slowest
//     is left out, unless two voters share a zone. The resulting [Allowance] has the two highest
//     delays of these voters, Voters and Second. It also has the highest Slowness among them and
//     this node. So a slow node without a vote stretches only its own session.
//  4. Before each renewal, the node computes the TTL that it needs, by the formula below (ttlFor
//     and renewIfDue).
//  5. It doubles the configured TTL until that is enough, up to Config.LongestTTL (fit).
//  6. If the TTL must grow, the node proposes that at once, and relies on it after the commit. When
//     it has not needed the longer TTL for 30 s, it renews with a shorter one. It proposes the
//     shorter TTL only after all longer renewals have expired (stretch).
//
// The TTL that a node needs is the highest of:
//
//	4 election timeouts + 12 × (Voters + max(Second, own delay))
//	7 election timeouts + Slowness
//	3 × the time that renewals take
//
// A session that opens under load starts with the longer TTL. A busy node sends its renewals to all
// voters, except for renewals that it sends behind overdue writes (S21).
//
// By default, the election timeout is 500 ms, and the TTL is 5, 10, 20, 40 or 60 s. For example,
// one of three voters has a scheduling delay of 400 ms. The other two then need 6.8 s and get 10 s.
// The busy voter needs 11.6 s, and gets 20 s.
package session
