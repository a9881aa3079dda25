package scrape

import (
	"github.com/kith-go/kith/internal/api/duty"
)

// forwarding sends the metrics of package forward, or nothing if the program does not use it.
func (o *output) forwarding(node Node) {
	for name, counts := range node.Duties().Requests.All() {
		for outcome := range counts {
			counter(o, "kith_forward_requests_total", "HTTP requests for a leader or owner that have arrived at this node: answered, not-done, unknown, cut or hung-up.",
				counts[outcome].Load(), "name", name, "outcome", duty.Outcome(outcome).String())
		}
	}
}
