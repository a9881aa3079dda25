// Package handover decides whether leadership moves, and to whom (S21, S22). Raft keeps a leader
// while a majority answers its heartbeats, even if that leader works badly. So the leader compares
// itself with the other voters. If no voter is better, leadership does not move.
//
// # Reasons
//
// Leadership moves for the first of these reasons that holds and whose waiting time is over. Some
// waiting times depend on the number of recent moves, which are counted in two accounts, Links and
// Speed; see "The budget" below. In a busy program, all times grow with the scheduling delay.
//
//   - NoMajority: the leader reaches no majority, and a voter with an up-to-date log reaches one.
//     The move begins after 0.25 s.
//   - FewerLinks: the leader cannot reach some voter, and a voter with an up-to-date log reaches
//     more voters. The account Links sets the waiting time.
//   - SlowDisk: the leader has waited 1.25 s for its disk, while a majority has already stored the
//     entries. Any voter can take over. The account Speed sets the waiting time.
//   - Busy: the leader's scheduling delay is 50 ms or more, and a voter's delay is at most a
//     quarter of the leader's. The move waits 3 s, plus the waiting time of the account Speed.
//   - Requested: the leader is stopping or is about to become a learner, or an operator has asked
//     for a transfer. One of the voters that the request names takes over at once.
//
// NoMajority and FewerLinks rely on the other voter's reports. After the waiting time, a new report
// must confirm that the voter still reaches more voters than the leader. Only then does the move
// begin.
//
// Busy has further conditions. The TTLs of all sessions must be long enough to outlast the
// election. The voter's links and its disk must be fast enough. For the disk, the voter's latest
// fsyncs of the last 30 s are compared with the leader's. The voter's fsyncs may be slower by a
// margin. That margin is three times the leader's scheduling delay, and at most 500 ms.
//
// # The successor
//
// A successor must hear and answer the leader, have stored entries of the current term, and not be
// stopping. The candidates are ranked by these criteria, in order:
//
//  1. the leader's verdict on how well they work (package verdict);
//  2. a recent answer to a heartbeat;
//  3. the number of voters that they reach;
//  4. their combined scheduling delay, network distance and fsync time;
//  5. the length of their logs.
//
// A new move never interrupts a transfer that can still succeed, and a successor that answers gets
// extra time for a slow disk. If the leader's entries cannot reach the successor or a majority, the
// move is forced: it does not wait for the successor to catch up.
//
// # The budget
//
// The whole cluster shares one [Budget], which counts recent moves in two accounts, Links and
// Speed. The more moves an account has, the longer the next move waits: 0.25 s for the first two,
// then 7 s, 30 s and five minutes. Each account forgets one move every five minutes. A move counts
// when it begins, because even a failed move interrupts writes.
//
// The scripts in testdata show each reason. Nothing here blocks, reads a clock, or is safe for
// concurrent use.
package handover
