// Package locate decides which peers list, cluster key, entry and state directory belong to a node.
// Settings and fixed search paths name the files; docs/reference/setup.md has the table.
//
// [Survey] reads the environment and the candidate files. [Decide] turns these [Facts] into a
// [Decision] without I/O, and gives the reason for each answer. If the list has to come from a
// server or a member, the caller asks that, adds the reply to the facts, and calls Decide again.
//
// A node does not guess. It fails, and names the choices, in these cases:
//
//   - A default state directory matches it only in part.
//   - Its state directory records a key file that still exists, and the search gives another key.
//   - It has no state, and a restore for its name is unfinished or in another directory.
//
// A node only reports the state of an earlier run at its port if a setting names another directory,
// or if it is another project on the same port of the loopback interface.
//
// testdata/setups has the decisions for each known way to run kith.
package locate
