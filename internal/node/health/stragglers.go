package health

import (
	"fmt"
	"time"
)

var (
	// A leader's function, a lost shard or a revoked holder still works long after its context has ended.
	workNotStopped = kind{"work-not-stopped", problem, aboutNodes, 0}
)

// maxStragglers is how many names of work a node reports.
const maxStragglers = 8

// stragglers reports work that was told to stop but is still running. The node stays ready, because
// all replicas of the program have the same bug.
func (d *diagnosis) stragglers(n *Node) {
	for _, w := range n.Stragglers[:min(len(n.Stragglers), maxStragglers)] {
		others := ""
		if w.Count > 1 {
			others = fmt.Sprintf(", like %d more", w.Count-1)
		}

		d.add(workNotStopped, n.Status.Name, "%s was told to stop %v ago (%s) and has not%s",
			w.Name, w.For.Round(time.Second), w.Cause, others).
			remedy("it blocks the next holder or runs beside it, so restart the program, and make the work end with the context that kith gives it")
	}
}
