package metrics

import (
	"context"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/api/duty"
)

// forwardingNode is a [Node] whose context leads to the counts of package forward.
type forwardingNode interface{ Context() context.Context }

var _ forwardingNode = (*kith.Node)(nil)

// forwarding sends nothing unless the program uses package forward.
func (o output) forwarding(n Node) {
	node, ok := n.(forwardingNode)
	if !ok {
		return
	}
	host := duty.HostOf(node.Context())
	if host == nil {
		return
	}

	for name, counts := range host.Requests.All() {
		for outcome := range counts {
			counter(o, "kith_forward_requests_total", "HTTP requests for a leader or owner that have arrived at this node: answered, not-done, unknown, cut or hung-up.",
				counts[outcome].Load(), "name", name, "outcome", duty.Outcome(outcome).String())
		}
	}
}
