package doctor

import (
	"sync/atomic"

	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/raft/consensus"
)

// stuckWrites remembers that a node cannot write, even after the callers have given up. Otherwise a
// node that loses large packets would be ready again as soon as it got no traffic. Voters probe
// their links all the time; there are too many learners and observers for that, so they probe only
// after their writes were stuck. The zero value reports nothing.
type stuckWrites struct {
	suspect bool // only update uses it
	leader  atomic.Pointer[string]
}

// to returns the leader that writes would not reach, or "". It is safe for concurrent use.
func (w *stuckWrites) to() string {
	if leader := w.leader.Load(); leader != nil {
		return *leader
	}
	return ""
}

// update takes the node's status into account. probe sends large packets to a node.
func (w *stuckWrites) update(s *consensus.Status, probe func(name string) Port) {
	switch {
	case s.State != "learner" && s.State != "observer":
		w.suspect = false
	case s.Leader == "": // the status says that, and there is no node to probe
	case w.suspect || s.WriteWait > 0:
		w.suspect = probe(s.Leader).Failure == health.FailureSilent
	}

	if w.suspect {
		w.leader.Store(new(s.Leader))
	} else {
		w.leader.Store(nil)
	}
}
