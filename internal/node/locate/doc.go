// Package locate decides which peers list, copy of a server's list, cluster key, name and state
// directory belong to a node.
//
// [Survey] reads the environment and the candidate files. [Decide] turns these [Facts] into a
// [Decision] without I/O, and gives the reason for each answer. If the list has to come from a
// server or a member, the caller asks that, adds the reply to the facts, and calls Decide again.
// [Resolve] does the same for the locks of state directories.
//
// Several services may search the same places. [Compare] says whether two lists describe one
// cluster. A node records its answers with its state (see statedir.Record), and the record replaces
// guessing at its next start. Settings, and a file of the node's own cluster, win over the record.
//
// A node never starts empty beside state that it recognises as its own. It uses that state, or
// fails and names the choices. It starts and reports that state if its directory is configured, if it
// has another label and also another key or peers file, or if only a port on loopback is the same.
// Clusters on loopback whose peers files both exist take turns on a port without a report.
//
// A node without state also fails beside a restore for its name that is unfinished, or not in its
// directory. It looks in Config.Dir, else in the parent of the default directories, and two levels
// below. In another service's place, only a restore with the node's label and port counts.
//
// These rules apply if several services share their paths:
//
//   - A file is another cluster's if it has no control address in common with the node's lists, and is
//     not the node's own list with new addresses.
//   - A node that has no list yet, because its server is down, trusts the file, unless its configured
//     label or key differs from the file's. An observer also trusts the last copy from the same URL
//     with another query.
//   - If PEERS_PATH names one file for two services, only another label keeps a node with a server from
//     replacing it.
//   - A state directory belongs to the node with the same label. Without labels, the same key or peers
//     file decides.
//
// mine.go has the tests for ownership side by side, and testdata/setups the decisions for each known
// way to run kith.
package locate
