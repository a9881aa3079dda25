// Package locate decides which peers list, copy of a server's list, cluster key, name and state
// directory belong to a node.
//
// [Survey] reads the environment and the candidate files. [Decide] turns these [Facts] into a
// [Decision] without I/O, and gives the reason for each answer. If the list has to come from a
// server or a member, the caller asks that, adds the reply to the facts, and calls Decide again.
//
// Several services may search the same places. [Compare] says whether two lists describe one
// cluster. A node records its answers with its state (see statedir.Record), and the record replaces
// guessing at its next start. Settings, and a file of the node's own cluster, win over the record.
//
// A node never starts empty beside state that it recognises as its own. It uses that state, or
// fails and names the choices. It only warns if its directory is configured, if both its label and
// its key are new, or if only a port on loopback is the same.
//
// testdata/setups has the decisions for each known way to run kith.
package locate
