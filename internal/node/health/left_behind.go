package health

import "github.com/kith-go/kith/internal/base/phrase"

var (
	// The node has a new state directory, and that of an earlier node at its port still exists.
	stateLeftBehind = kind{"state-left-behind", notice, aboutNodes, 0}
)

// LeftBehind is the state of an earlier node at this node's control port.
type LeftBehind struct {
	Dir        string // "" if there is none
	Deliberate bool   // the node has a configured directory, or another label and another key
	Restored   bool   // the node's cluster has begun with a backup or a recovered state
}

// leftBehind adds a warning if the node may have missed its state by mistake, and otherwise a notice.
func (d *diagnosis) leftBehind(self string, l LeftBehind) {
	const (
		empty  = "this node has started empty, and %s has the state of an earlier node at its port"
		remedy = "to use that state, restart it with Config.Dir (--dir %s); otherwise remove that directory"
	)

	switch {
	case l.Dir == "":
	case l.Restored:
		d.add(stateLeftBehind, self, "the cluster has been restored, and %s still has the state of an earlier node at this node's port", l.Dir).
			remedy("remove that directory when you no longer need it")
	case l.Deliberate:
		d.add(stateLeftBehind, self, empty, l.Dir).remedy(remedy+", unless another cluster needs it", phrase.Word(l.Dir))
	default:
		d.add(reportedWarning, self, empty, l.Dir).remedy(remedy, phrase.Word(l.Dir))
	}
}
