package health

import "github.com/kith-go/kith/kithtype"

var (
	// An operator has drained a node, so it is the last choice for work.
	nodeDrained = kind{"node-drained", notice, aboutMembers, 0}
	// A check of `RequireForWork` fails or has failed recently, so the node drains.
	workCheckFails = kind{"work-check-fails", problem, aboutNodes, unhealthy}
)

// drains reports the node's own failing checks, and reminds of all drains by operators. A drained node
// may be down, so every node reminds of it.
func (d *diagnosis) drains(n *Node) {
	if own := n.Drain; own.Has(kithtype.DrainCheck) {
		summary := "the node drains, because a check of its program has failed"
		if own.Shared {
			summary = "the node hands its leaders over, because a check of the program has failed on most nodes"
		}
		d.add(workCheckFails, n.Status.Name, "%s", summary).because(own.Reason)
	}

	for _, drain := range n.Status.Drains {
		if drain.Has(kithtype.DrainMaintenance) {
			d.add(nodeDrained, drain.Node, "an operator has drained %s", drain.Node).
				remedy("when it may work again, run").run("kith undrain %s", drain.Node)
		}
	}
}
