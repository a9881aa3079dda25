// Package discovery produces the first peers list of nodes that have only addresses to join and an
// expected number (S1). Package bootstrap then forms the cluster, as from a peers file.
//
// An empty node opens its control port, and asks all addresses for a [Report], round after round.
// If a node of a cluster answers, the empty node joins that cluster. While an address is silent, it
// waits. Otherwise:
//
//  1. When enough nodes all expect the same number and have found the same nodes, the first by name
//     records the set on its disk: the first five of them, or the expected number if that is higher.
//  2. Each other node of the set records it when all nodes before it have. A node records one set
//     only.
//  3. A node starts with the set as its list when all nodes of the set have recorded it.
//
// So any two lists that reach the bootstrap have either the same nodes or no node in common. While
// DNS changes, nodes can begin to record two sets that overlap. Both sets claim their nodes in the
// same order, like locks that are taken in a fixed order, so one of the sets is completed. The
// remaining nodes join its cluster.
package discovery
