package health

import "github.com/kith-go/kith/internal/phrase"

var (
	// The node cannot forward HTTP requests to a leader or owner that runs.
	forwardUnreachable = kind{"forward-unreachable", problem, aboutNodes, unhealthy}
)

// UnreachableHolder is a node that has kept duties for longer than a takeover takes, without answering
// on its message port.
type UnreachableHolder struct {
	Name   string
	Addr   string   // of the port; "" if it has none
	Duties []string // for which requests have failed
}

// unreachableHolders adds the nodes to which package forward cannot pass requests. This node stays
// ready, because all others probably have the same finding.
func (d *diagnosis) unreachableHolders(n *Node) {
	for _, h := range n.UnreachableHolders {
		f := d.add(forwardUnreachable, h.Name, "HTTP requests for %s cannot be forwarded to %s", phrase.Some(h.Duties), h.Name)
		if h.Addr == "" {
			f.remedy("; check that both nodes have a message port")
		} else {
			f.remedy("; allow TCP to its message port, %s, or stop that node so that another one takes over", h.Addr)
		}
	}
}
