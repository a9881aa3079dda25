// Package placement decides which node gets which address in the peers list (S23). A member calls
// [Decide] for each request to join or to move. The result is a verdict, or a probe that the member
// must run before it calls Decide again.
//
// # Terms
//
//   - An address is a host and a port.
//   - A placeholder, such as 0.0.0.1 or 100::1, is the host of an entry that has lost its address.
//   - A node is new if the list does not have its name.
//   - The occupant is another entry that has the address that the node asks for.
//   - A probe checks whether an entry's node answers at its listed address. Placeholders are not
//     probed.
//   - A clone is a process that asks for an entry whose node still runs at the listed address. If
//     the asking process itself answers there, it is not a clone.
//
// A node asks for an address on its current host. If the node states a port, it asks for that port.
// Otherwise it asks for the port of its entry. If it has no entry either, it asks for the same port
// that the answering member uses.
//
// A node's port is open if the member may choose it. That is the case if all of these hold:
//
//   - The node states no port.
//   - The node is not running yet.
//   - The node is new, or is listed at a placeholder.
//
// When the member chooses an open port, it normally skips the ports of other entries on that host.
// The exception is a request with KeepPort for a host that is not loopback. Such a request needs
// the member's own port, because the addresses in the node's Config.Join lead only to that port.
//
// # Verdicts
//
// The first rule that applies gives the verdict:
//
//  1. Stay, if the node already has the address that it asks for, or was removed while it ran. All
//     addresses stay as they are. A node that only changes its name also gets Stay, and its entry
//     gets the new name.
//  2. Clone, if a probe finds another process at the node's own entry. The node is refused.
//  3. List, if there is no occupant. The node gets the address.
//  4. Refuse, if the node is new and the request does not have KeepPort.
//  5. NextPort or Refuse, if a probe finds that the occupant runs. An open port gives NextPort: the
//     node gets the next free port. Any other port gives Refuse.
//  6. Vacate or NextPort, if the port is open. Vacate requires that the occupant is a member, and
//     that the list's addresses are not set by a file, server or program. With Vacate, the node
//     gets the address, and the occupant gets a placeholder. With either verdict, the reply tells
//     the operator how to remove the occupant.
//  7. Swap, if the address becomes free when other nodes get the addresses that they are waiting
//     for. All these nodes get their addresses in one edit. The asking node must be listed, and
//     must keep its name.
//  8. Wait, in all other cases. The node is told to ask again.
//
// # Swaps
//
// After Wait or Swap, the member remembers the request as [Waiting], for 30 s or until its node
// gets Stay. It does not remember a request that renames an entry.
//
// To find a swap, Decide follows a chain: the occupant has a waiting request for another address,
// the occupant of that address has one too, and so on. The swap succeeds if the chain ends at a
// free address, or at the asking node's own. Decide probes each entry of the chain for a clone, so
// it probes the first occupant a second time. The swap fails if a request is missing, if there is a
// clone, or if the chain runs in a circle.
//
// # Clones with state
//
// A clone normally gets an error. The exception is a clone that is starting from the state of an
// earlier run (HasRun), keeps its name, and asks for a free address. After an error, such a clone
// would start anyway, with its last list. Other nodes could then mistake it for a restart of the
// original. So the member sends it a list with the clone's own address, without committing that
// list. Gossip then refuses the clone at that address. The exception does not apply to a clone that
// is already running.
//
// # Concurrent edits
//
// The list can change between the verdict and the edit:
//
//   - If the address is free by then, the node gets it.
//   - After the verdict List, another entry may have taken the address. A new node without KeepPort
//     then gets the next port, or is refused if it has stated its port. Any other node is told to
//     ask again.
//   - After Vacate, the address may have a different occupant. That occupant was not probed, so it
//     does not get a placeholder.
//   - A swap leaves out nodes that were removed in the meantime.
//
// The scripts in testdata are the specification. Nothing here blocks, reads a clock, or is safe for
// concurrent use.
package placement
