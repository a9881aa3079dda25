// Package placement decides which node gets which address in the peers list (S23). A member calls
// [Decide] for each request to join or to move. The result is a verdict, or a probe that must come first.
//
// An address is a host and a port. A placeholder, such as 0.0.0.1 or 100::1, stands for none.
//
// A node is new unless the list has its name. It asks for its present host, and for the port that it
// states, else that of its entry, else that of the member. Its port is open if it states none, does not
// run yet, and is new or listed at a placeholder. An open port skips the ports of other entries on that
// host, unless the node has KeepPort and is not on loopback: its seeds lead to no other port.
//
// The occupant is another entry with the resulting address. The first row that applies is the verdict:
//
//	if                                                      verdict   the node
//	the node has that address, or was removed while it ran  Stay      gets no new address
//	another process runs at its own entry (probe)           Clone     is refused
//	there is no occupant                                    List      gets the address
//	the node is new, and lacks KeepPort                     Refuse    is refused
//	the occupant runs (probe), and the port is open         NextPort  gets the next free port
//	the occupant runs                                       Refuse    is refused
//	the port is open, the occupant is a member,             Vacate    gets the address, and advice;
//	  and the list only records addresses                             the occupant gets a placeholder
//	the port is open                                        NextPort  gets the next free port, and advice
//	the node is listed, keeps its name, and waiting         Swap      gets the address, and those nodes
//	  requests free the address (probes)                              get theirs
//	otherwise                                               Wait      is told to ask again
//
// A probe asks whether an entry's node answers at its listed address. A placeholder is not probed. The
// process that has asked to move an entry is no clone, even if it answers there.
//
// Waiting requests free an address if the occupant has one, and so has the occupant of the address
// that it wants, and so on, up to a free address or the asking node's own. Each of these entries is
// probed in turn for a clone, the first one for the second time. A missing request, a clone or a
// circle ends the search.
//
// A request is [Waiting] after Wait or Swap, until it is more than 30 s old or its node gets Stay. One that
// renames an entry never is. A new name alone is no move: the verdict is Stay, and the entry gets the name.
//
// A clone that starts from an earlier run's state (HasRun) and keeps its name gets no error, if its address
// is free. It would start with its last list, and could pass for a restart of the original. So it gets a
// private list with its own address, at which gossip refuses it. A clone that runs already is refused.
//
// The list can change between the verdict and the edit. If the address is free by then, the node gets it.
// If another entry has taken it after List, a new node without KeepPort skips to the next port or, if it
// states its port, is refused. Other nodes are told to ask again. Only an occupant that was probed gets
// a placeholder, and a swap leaves out the nodes that were removed.
//
// The scripts in testdata are the specification. Nothing here blocks, reads a clock, or is safe for
// concurrent use.
package placement
