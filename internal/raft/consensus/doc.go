// Package consensus replicates the state machine with etcd's Raft library. It gives Raft a log on
// disk and connections to the other members, and the rest of kith a few calls: [Replica.Propose],
// [Replica.Barrier], [Replica.View], [Replica.Session] and [Replica.ClientSession].
//
// # Parts
//
// A [Replica] is a core and one of two roles, member or observer:
//
//	part      owns                                          lives
//	core      state machine, pending proposals, reads,      as long as the replica
//	          this node's sessions
//	member    Raft, peers, campaigns, crash detection,      on voters and learners
//	          attached observers
//	store     log, hard state, snapshots                    as long as its member
//	leader    batch queue, leases, crash reports, changes   from an election to its loss
//	          of the voters, feeds, pacing
//	observer  connections to the voters, the feed           on observers
//
// Each is a type with a file of that name, and embeds the core. The core calls its role only
// through the interface driver, so neither it nor an observer has a path to Raft or the log. A
// member creates a new leader for each election that it wins, and never resets one. It leaves five
// jobs to types of their own: crashDetector, links, transfers (of snapshots), settling (of roles at
// a start or stop) and servedObservers. Links and sessions see only linkHost and sessionHost.
//
// What needs none of their fields is in packages: verdict judges members, planner decides about the
// voters, proposal keeps pending proposals, notify calls subscribers, and describe writes the texts
// of the timeline. All lasting connections are dialled, checked and replaced by link.PeerConn.
//
// # Locks
//
// The mutex raftMu guards all parts, except for fields that say otherwise. The mutex core.mu lets
// other goroutines read the state machine; a writer takes it after raftMu. The inbox, proposals,
// reads, sessions and renewals each have a mutex that is taken last, so callers never wait for the
// disk.
//
// # The Raft loop
//
// The Raft loop holds raftMu, or a goroutine that has just read a frame from another node and
// processes the inbox itself (core.tryProcess). All others put work into the inbox. The loop takes
// all of it at once: proposals that arrive while the disk is written become one entry, with one
// fdatasync and one frame per follower. Where comments say that something belongs to the Raft loop,
// they mean the goroutine that holds raftMu.
//
// For each Ready of Raft the loop first sends all messages but votes and acknowledgements. Then it
// writes the log and the hard state, and syncs them if votes or entries require it (S4). Then it
// sends votes and acknowledgements, applies committed entries, answers their callers, and ends the
// reads whose index was applied.
//
// # Proposals
//
// A node numbers its commands and keeps them as pending proposals until it has applied them itself.
// It sends them again when the leader or the connection to it changes, and when there is no result
// in time; the state machine applies each once (S8). Raft does not forward proposals (S7): nodes
// send batches to the leader, which combines those of all nodes into entries. It adds what only a
// leader may decide: its term, agreed time, and the sessions that end.
//
// # Reads
//
// A linearizable read waits until this node has applied an index that the leader had committed
// after the read arrived, confirmed by a majority (ReadIndex; Ongaro's thesis, 6.4). Concurrent
// reads share a round of messages (S10).
//
// # Slow networks and disks
//
// There are two connections to each member: entries and proposals can occupy one of them for
// seconds, everything else uses the other. Only acknowledgements and votes wait for the disk of
// their sender (send.go). Raft's ticks become longer where a majority answers slowly (timing.go),
// and messages without an answer are repeated at growing intervals.
//
// # Sessions
//
// The deadlines of sessions are not in the log. The leader keeps them by its own clock, and
// confirms a renewal only after a majority has confirmed that it still leads. The holder counts
// from when it sent the renewal (S11). Clocks run through suspend and may be wrong by 1 %.
//
// # Crashes
//
// When a process dies its kernel closes its connections and refuses new ones. Followers that see
// that of the leader campaign within milliseconds (S15, campaign.go), and the leader ends the
// sessions of a crashed node at once (S12, crash_detection.go). Silence waits for time-outs.
//
// # Half failures
//
// Voters exchange reports about their links (report.go, links.go, large_packets.go). The leader
// forms one verdict for each member (leader.judge), and hands over to a voter that more voters reach
// (leader_choice.go). A node finds out by itself whether it is stuck (progress.go). It then renews no
// session, nor one whose grant it does not apply in time (renewals.go).
//
// # Nodes that do not vote
//
// Members are connected only if one of them votes (pipes.go). An observer is no member: its replica
// applies what the leader feeds it (observer.go, feed.go). Observers and most learners get entries
// in batches (pacing.go).
//
// # Failures
//
// A failed write or sync, a damaged file, an entry that cannot be decoded, or a panic in Raft stops
// the replica, not the process: calls fail with outcome.ErrStateLost. If disk space, a quota, file
// descriptors or memory run out, the node waits (disk_problem.go). A message that cannot be true
// ends its connection (validate.go).
//
// # Tests
//
// The scripts in testdata/interaction drive whole clusters, and are a good introduction.
package consensus
