// Package membership reports which nodes are alive, using gossip.
//
// Programs call Members, WatchMembers, SetTags and WatchTags of kith.Node. [New], [Gossip] and
// [Transport] are for code that builds a node.
//
// Members includes nodes that have failed or left, so check their [Status]. A node that was closed
// without Leave counts as failed. Use membership to choose a node for a request. To give work to
// exactly one node, use a lock, a group or shards.
//
// Membership is one node's observation: it can be late, and two nodes can disagree for a while.
// Package peers defines which nodes should exist, and consensus decides everything that all nodes
// must agree on.
//
// Gossip needs no majority. docs/reference/switching.md lists what else works without one.
//
// # How it works
//
// The package runs hashicorp/memberlist: SWIM with Lifeguard. Each node probes another one every half second, asks
// others to probe it if there is no answer, suspects it, and declares it failed unless it refutes the suspicion in
// time. [Timing] has the formula: about three seconds in a cluster of up to ten nodes. This package adds:
//
//   - Crashes: a member whose process is known to have ended fails at once; see [Gossip.Crashed].
//   - Announcements: in a small cluster, a node notifies each member directly when it starts or
//     leaves.
//   - Seed peers: the peers of the list are dialled until they are met, and again whenever they are
//     lost or restart unnoticed, with backoff and without end. So partitions heal, however long they
//     last.
//   - Observers: members that are in no peers list. They are forgotten as soon as they leave or fail.
//     A node that is not probed any more introduces itself again, so observers return after a
//     partition, too.
//   - Incarnations: every start draws a new [Incarnation], so that a node that restarts before its
//     end is noticed is reported as [Restarted].
//   - One node per name: a second live node with a name in use is refused; see [NameTakenError].
//   - Reachability: a member that others see alive and this node cannot dial is reported as alive
//     and unreachable, with the reason.
//   - Network coordinates (hashicorp/serf), which travel in the answers to probes and estimate the
//     round trip between any two members; see [Gossip.EstimateRTT].
//   - Streams of complete views, which slow readers cannot hold up.
//
// An idle node sends the same number of packets and bytes in a cluster of any size. Each change of a
// member reaches every node, so changes cost each node in proportion to their rate.
//
// memberlist calls back while holding its own locks. Callbacks therefore never block: they
// update the member table or put a value into a buffered channel.
package membership
