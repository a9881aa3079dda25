// Package election decides how long a member waits for a leader or a majority, and when it
// campaigns (S15, S22). Below, "delay" means the scheduling delay, and "response" is the time that
// a majority takes to answer the leader.
//
// # The timeout
//
// The election timeout is 500 ms by default. If the response is slow, the timeout becomes the
// smallest multiple of 500 ms that exceeds 2.5 times the response. After a lost connection, the
// response is doubled in this formula. The timeout exceeds 4 s only if the response exceeds 1.6 s.
//
// If a shorter timeout is configured, the leader sends heartbeats more often, and followers
// campaign sooner. If a heartbeat is too late for the short timeout but in time for the default,
// the follower uses the default for the next 10 s. A leader always waits for the default timeout,
// because stepping down early would help no other node.
//
// # Followers and candidates
//
//   - A follower campaigns when it has not heard from the leader for a random time between T and
//     2T, where T is the timeout plus three times the delay.
//   - If sessions have short TTLs, the follower waits at most a third of the shortest TTL. It waits
//     longer only if an election needs voters that cannot answer in so short a time. When the
//     shortest TTL grows, followers use the new TTL 3 s after the change is committed. By then the
//     session's holder has renewed with the new TTL.
//   - A member without a leader waits like a follower, but the wait grows before each new campaign.
//   - If the network loses a member's large packets, and another voter reaches a majority, the
//     member waits up to 10 s before it campaigns. Package consensus implements this rule.
//   - A member that is writing its vote does not time out before the write has finished.
//   - When the leader is known to have crashed, the voters campaign in the order of their IDs. Their
//     campaigns start one response time apart. Each voter tries up to 12 times.
//   - A voter that has just started does the same as soon as it is connected to a majority, unless it
//     has seen a leader or a new term.
//   - After a split vote, the candidate with the newest log campaigns again after one response
//     time. With equal logs, the one with the lowest ID does. It also tries up to 12 times. If other
//     voters can still decide the election, the candidate's wait is at least three times the delay.
//
// These waits ignore a busy leader's delay if the other voters can form a fast majority without the
// leader. A majority is fast if its delay plus its fsync time is at most a quarter of the leader's
// delay.
//
// # Simultaneous campaigns
//
// If two voters ask for pre-votes at the same time, the one with the older log does not become a
// candidate; see [Campaign.Meet].
//
// A follower that still hears its leader ignores requests for pre-votes. But the follower does give
// a real vote to a candidate whose log is at least as new as the follower's. That candidate has
// already won the pre-vote. Without the vote, it would depose the leader but fail to become the new
// leader.
//
// # Leaders
//
// A leader that has not heard from a majority for the default timeout falls silent: it stops its
// heartbeats, proposals and reads, but stays in its term. It resumes as soon as a majority of its
// current voters has answered. It steps down after 3 s plus three times the delay. It steps down
// earlier if it gets a request for a pre-vote, or loses a connection that it needs for a majority.
//
// # Types
//
// [Timer] implements the waits that raft counts in ticks, [Campaign] the early campaigns, and
// [Patience] the silence of a leader. The scripts in testdata show each rule. Nothing here blocks,
// reads a clock, or is safe for concurrent use.
package election
