package health

import (
	"slices"

	"github.com/kith-go/kith/internal/base/phrase"
)

// The node's state is from another address, and its list has no other member. It has moved, or is a copy.
var movedOrCopied = kind{"moved-or-copied", problem, aboutNodes, unhealthy}

// movedAdvice replaces recoverAdvice for such a node, whose cluster probably has a majority.
var movedAdvice = advice{text: "the other voters may well run, so first tell them the new address of the node that has moved"}

// Move describes a node that does not dial its cluster, because its state directory may be a copy (S3).
type Move struct {
	From    string // its host in the cluster's list; "" if it has not moved
	Command string // gives the cluster the new entry
}

// waitsAsCopy reports whether the node has no leader because it does not dial the other voters.
func (n *Node) waitsAsCopy() bool {
	return n.List.Move.From != "" && LacksQuorum(n.Consensus) && !slices.Equal(Voters(n.Consensus), []string{n.Status.Name})
}

// moved adds a finding if the node waits for its cluster to call it at a new address.
func (d *diagnosis) moved(n *Node) {
	if move := n.List.Move; n.waitsAsCopy() {
		d.add(movedOrCopied, n.Status.Name, "this node was at %s, and its peers list has no other member", move.From).
			because("it dials none, because it cannot tell a move from a copy of its state directory").
			remedy("if it is a copy, empty %s; if it has moved, go to another member and run", phrase.Word(n.Status.Dir)).
			run("%s", move.Command)
	}
}
