package scrape

import (
	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtype"
)

// drains sends why this node drains, and how many nodes do.
func (o *output) drains(node Node, s kith.Status) {
	own, _ := node.Duties().Drain.Status()
	for _, cause := range []kithtype.DrainCause{kithtype.DrainMaintenance, kithtype.DrainCheck, kithtype.DrainOmission, kithtype.DrainRemoval} {
		gauge(o, "kith_draining", "Whether this node drains for a cause: maintenance, check, omission or removal.", truth(own.Has(cause)), "cause", string(cause))
	}
	gauge(o, "kith_draining_nodes", "Nodes of the cluster that drain.", len(s.Drains))
}
