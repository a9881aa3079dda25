// Package consensus replicates the state machine with etcd's Raft library. It gives Raft a log on
// disk and connections to the other members, and the rest of kith a few calls: [Replica.Propose],
// [Replica.Barrier], [Replica.View], [Replica.Session] and [Replica.ClientSession].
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
// The loop decides, and never waits for a disk, a peer or the program. Goroutines put work into the
// inbox, and a pass takes all of it. The goroutine that has just read a frame, finished a write or
// seen a tick does the pass itself, unless another one is in a pass (core.tryProcess). Where comments
// say that something belongs to the Raft loop, they mean the goroutine that holds raftMu. Two
// workers do the other passes, and one of them at a time writes to the disk, without that mutex.
//
// The mutex core.mu lets other goroutines read the state machine; a writer takes it after raftMu.
// The inbox, proposals, reads and sessions each have a mutex that is taken last.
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
// Each is a type with a file of that name. The core calls only the interface driver, so neither it
// nor an observer has a path to Raft or the log. A member creates a new leader for each election
// that it wins, and never resets one. Only the drivers see the core. The parts of a member get the
// facts (facts.go) and the other nodes (roster.go), and a small interface for the rest.
//
// Three packages have the decisions that depend on time. Each takes facts and returns what to do, and its
// documentation is one table. The file of the same name here gathers the facts, and acts:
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
// reads share a round of messages (S10). Among two or three voters, a follower's request is itself
// that confirmation, so the read takes one round trip (read_follower.go).
//
// # Slow networks and disks
//
// There are two connections to each member: entries and proposals can occupy one of them for
// seconds, everything else uses the other. A slow disk delays no heartbeat, read or renewal
// (disk.go). Raft's ticks become longer where a majority answers slowly (heartbeats.go), and messages
// without an answer are repeated at growing intervals.
//
// # Busy programs
//
// A program that keeps its processors busy makes its node late on each hop. Reports carry that delay,
// and time-outs allow for it (S22, late.go). Sessions stretch (package session). A leader waits for
// voters that may just have become late, and hands over to one that has time.
//
// # Crashes
//
// When a process dies its kernel closes its connections and refuses new ones. Followers that see
// that of the leader campaign within milliseconds (S15), and the leader ends the
// sessions of a crashed node at once (S12, crash_detection.go). Only the latter needs proof: a FIN on
// an idle connection (sentinels.go). Silence waits for time-outs.
//
// # Half failures
//
// Voters exchange reports about their links (report.go). The leader
// forms one verdict for each member (leader.judge), and hands over to a voter that more voters reach.
// A node finds out by itself whether its disk hangs or no entries arrive. It then renews no
// session, nor one whose grant it does not apply in time.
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
// descriptors or memory run out, the node waits. A message that cannot be true
// ends its connection (validate.go).
//
// # Tests
//
// The scripts in testdata/interaction drive whole clusters, and are a good introduction.
package consensus
