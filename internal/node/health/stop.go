package health

import "github.com/kith-go/kith/internal/base/phrase"

var (
	// The node is stopping. The text says what the stop waits for.
	nodeStopping = kind{"stopping", notice, aboutNodes, 0}
)

// stop reports an orderly stop, which is no fault.
func (d *diagnosis) stop(n *Node) {
	switch {
	case !n.Stopping:
	case len(n.Awaited) == 0:
		d.add(nodeStopping, n.Status.Name, "%s is stopping", n.Status.Name)
	default:
		d.add(nodeStopping, n.Status.Name, "%s is stopping, and waits for %s", n.Status.Name, phrase.Some(n.Awaited))
	}
}
