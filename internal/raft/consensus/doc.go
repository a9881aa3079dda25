// Package consensus replicates the state machine with etcd's Raft library. It gives Raft a log on
// disk and connections to the other members. To the rest of kith it offers a few calls:
// [Replica.Propose], [Replica.Barrier], [Replica.View], [Replica.Session] and
// [Replica.ClientSession].
//
// # The path of a write
//
//	where     what happens                                              file
//	caller    Propose queues the command, and wakes the loop            propose.go
//	its loop  numbers the commands, and sends a batch to the leader     propose.go
//	leader    combines the batches of all nodes into an entry           propose_batches.go
//	          puts it into the store, and sends it to the followers     loop.go, send.go
//	follower  checks the append, and puts the entry into its store      receive.go, loop.go
//	each disk writes all that has collected, with one fsync             disk.go
//	voter     acknowledges the entry; the leader does so to itself      disk.go
//	leader    commits with any majority, and announces that             send.go
//	each node applies the entry; the leader feeds it to observers       member_apply.go
//	its loop  answers the caller, when its own disk has the entry too   member_apply.go
//
// # The Raft loop
//
// The loop makes decisions, and never waits for a disk, a peer or the program. It is not one fixed
// goroutine. Goroutines put work into the inbox, and a pass of the loop processes all of that work
// while holding raftMu. A goroutine that has just read a frame, finished a write or seen a tick
// runs the pass itself, unless a pass is already running (core.tryProcess). Two background
// goroutines run the remaining passes. These two also write to the disk, but never both at once,
// and without holding raftMu. Where comments say that something belongs to the Raft loop, they mean
// the goroutine that holds raftMu.
//
// The mutex core.mu lets other goroutines read the state machine. A goroutine that changes the
// state machine locks raftMu first, and then core.mu. The inbox, proposals, reads and sessions each
// have their own mutex, which is locked last.
//
// # Parts
//
// A [Replica] is a core and one of two drivers, member or observer:
//
//	part      owns                                          lives
//	core      state machine, pending proposals, reads,      as long as the replica
//	          this node's sessions
//	member    Raft, store, peers, campaigns, snapshots,     on voters and learners
//	          attached observers
//	leader    batch queue, leases, crash reports, changes   from an election to its loss
//	          of the voters, feeds, pacing
//	observer  connections to the voters, the feed           on observers
//
// Each part is a type, in a file of the same name. The core reaches the other parts only through
// the interface named driver, so neither the core nor an observer can touch Raft or the log. A
// member creates a new leader value for each election that it wins, and never reuses an old value.
// Only the drivers see the whole core. The components of a member get only shared facts (facts.go),
// the list of other nodes (roster.go), and a small interface.
//
// Three packages make the decisions that depend on time. Each takes facts and returns what to do,
// and its documentation lists the rules. For each of these packages, a file of the same name in
// package consensus gathers the facts and carries out the decision:
//
//	condition  how this node is doing
//	election   how long to wait for a leader or a majority, and when to campaign
//	handover   whether leadership moves, and to whom
//
// These parts are packages too:
//
//	store     the log, hard state and snapshots     timeouts  time-outs that depend on each other
//	session   holders and leases (S11)              crash     evidence that a process died (S12)
//	links     which links work (S21)                verdict   how well a member works
//	feed      the log for observers (S20)           planner   who votes next
//	proposal  pending proposals                     backlog   how long a node has been behind
//	notify    calls subscribers                     describe  the texts of the timeline
//
// All lasting connections are dialled, checked and replaced by link.PeerConn.
//
// # Proposals
//
// A node numbers its commands, and keeps them as pending proposals until it has applied them
// itself. The node sends the commands again when the leader or the connection to the leader
// changes, and when no result arrives in time. The state machine applies each command only once
// (S8). Raft does not forward proposals (S7): nodes send batches to the leader, which combines the
// batches of all nodes into entries. The leader adds the facts that no other node is allowed to
// decide: its term, the timestamp that all nodes use for the entry (leader_time.go), and the
// sessions that end.
//
// # Reads
//
// A linearizable read waits until this node has applied the read index. That is the leader's commit
// index at some moment after the read arrived, and a majority must confirm that the leader still
// leads (ReadIndex; Ongaro's thesis, 6.4). Concurrent reads share a round of messages (S10). With
// two or three voters, the leader and one follower are a majority. The follower's request then
// serves as the confirmation, so the read takes one round trip (read_follower.go).
//
// # Slow networks and disks
//
// There are two connections to each member. One carries entries and proposals, which can occupy
// that connection for seconds. The other carries everything else. A slow disk delays no heartbeat,
// read or renewal (disk.go). Raft's ticks become longer if a majority answers slowly
// (heartbeats.go), and messages without an answer are repeated at growing intervals.
//
// # Busy programs
//
// If the program keeps all processors busy, the node's goroutines wait for a processor whenever a
// message arrives. Nodes report this scheduling delay to each other, and add it to their time-outs
// (S22, late.go). The nodes also stretch (lengthen) the TTLs of their sessions (package
// session). A leader waits before it steps down, in case the voters have just become busy. A busy
// leader transfers leadership to a voter that is not busy.
//
// # Crashes
//
// When a process dies, its kernel closes its connections and refuses new ones. Followers that see
// these signs of the leader's crash campaign within milliseconds (S15). If another node crashes,
// the leader ends that node's sessions at once (S12, crash_detection.go). A needless election is
// safe, but ending a session needs proof of the crash: a FIN on an idle connection (sentinels.go).
// A node that merely falls silent is handled by time-outs.
//
// A firewall that refuses connections on behalf of a live leader causes needless elections.
//
// # Half failures
//
// In a half failure, a node still answers but cannot do its work. Voters exchange reports about
// their links (report.go). The leader forms one verdict for each member (leader.judge). If another
// voter reaches more voters than the leader does, the leader transfers leadership to that voter.
// Each node detects by itself that its disk hangs or that no entries arrive, and then stops
// renewing sessions. A node also stops renewing a session if it has not applied that session's
// latest lock grant in time.
//
// # Limits under half failures
//
// docs/design/promises.md promises that the cluster works around a half failure within 15 s. The
// cluster can take longer in these cases:
//
//   - If a session has a longer or stretched TTL, its locks pass to other nodes correspondingly
//     later.
//   - If a round trip and an fsync together take 40 to 800 ms, a takeover can take 15 s longer. If
//     fsyncs take 250 ms or more, it can take 30 s until writes succeed and kith doctor reports the
//     fault.
//   - Nodes do not relay Raft's messages. So a learner or observer that cannot reach the leader
//     stays out of service. A voter that cannot reach the leader also stays out of service, unless
//     another leader would reach more voters.
//   - A node's own writes complete only after it has received the writes that it has missed. On a
//     link with little bandwidth, the node's session can end meanwhile. A leader with such links is
//     not replaced while its entries keep arriving at the followers.
//   - After two recent moves of leadership, further moves wait; see package handover.
//   - If a node's writes do not reach the leader, its locks pass to other nodes after an extra
//     delay. That delay is one second for each 64 KiB in the node's largest batch.
//
// That document also promises that kith doctor names the node at fault. But the doctor cannot
// distinguish a blocked port from a very busy node, and it misses a blocked logger while there is
// nothing to log.
//
// Finally, the document promises that a node without a fault keeps its session, locks, slots and
// shards, and that leadership settles. The exceptions are:
//
//   - A node that is slow or catching up has entries that it has not applied yet. It can lose its
//     session if one of those entries grants or revokes one of its locks.
//   - Replacing a leader can take longer than the TTL of a session that has not been stretched.
//     Slow disks cause sessions to stretch only after the cluster has had writes.
//   - While a move of leadership waits, a follower without a working link to the leader can lose
//     its session.
//   - A client that renews through a node with a fault or a slow link can lose its session.
//   - When a worker of package shard is lost, rebalancing can move the shards of other nodes. If
//     the owners of a shard lose three sessions, the shard is suspected of crashing its owners.
//   - Sudden delays beyond the election timeout cause elections until the timeouts have adapted.
//   - If the leader or most voters get busy, leadership can move as the load begins and ends.
//   - Replacing a leader can take several elections. A voter whose links flap can also cause
//     several elections, and can be demoted to a learner twice.
//
// # Nodes that do not vote
//
// Two members are connected only if at least one of them votes (pipes.go). An observer is not a
// member: its replica applies the committed entries that the leader sends (observer.go, feed.go).
// Observers and most learners get entries in batches (pacing.go).
//
// # Failures
//
// A failed write or sync, a damaged file, an entry that cannot be decoded, or a panic in Raft stops
// the replica, not the process: calls fail with outcome.ErrStateLost. If disk space, a quota, file
// descriptors or memory run out, the node waits. If a node receives a message that no correct peer
// could have sent, it closes that connection (validate.go).
//
// # Tests
//
// The scripts in testdata/interaction drive whole clusters, and are a good introduction.
package consensus
