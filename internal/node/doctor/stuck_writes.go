package doctor

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/wakeup"
)

// stuckWritesPause is the time between two looks at the status, and between two probes.
const stuckWritesPause = 2 * time.Second

// StuckWrites remembers that a node cannot write after its callers have given up. Otherwise a node
// that loses large packets would be ready again as soon as it got no traffic. Voters probe their
// links all the time; learners and observers are too many for that, and do it only after their
// writes were stuck. The zero value reports nothing. It is safe for concurrent use.
type StuckWrites struct{ problem atomic.Pointer[string] }

// Problems returns a sentence while writes would be stuck.
func (w *StuckWrites) Problems() []string {
	if problem := w.problem.Load(); problem != nil {
		return []string{*problem}
	}
	return nil
}

// Watch keeps w up to date until ctx ends. probe sends large packets to a node.
func (w *StuckWrites) Watch(ctx context.Context, status func() consensus.Status, probe func(ctx context.Context, name string) Port) {
	for suspect := false; wakeup.Sleep(ctx, stuckWritesPause); {
		s := status()
		switch {
		case s.State != "learner" && s.State != "observer":
			suspect = false
		case s.Leader == "": // the status says that, and there is no node to probe
		case suspect || s.WriteWait > 0:
			suspect = probe(ctx, s.Leader).Failure == failureSilent
		}

		if !suspect || s.Leader == "" {
			w.problem.Store(nil)
			continue
		}
		w.problem.Store(new(fmt.Sprintf("writes were stuck, and large packets still do not reach the leader %s: check the MTU of that path", s.Leader)))
	}
}

// TryLarge sends large packets to a peer. It blocks for three seconds at most.
func (n Node) TryLarge(ctx context.Context, name string) Port {
	addr, _ := n.locate(name)
	if addr == "" {
		return Port{Failure: failureOther}
	}
	return n.tryLarge(ctx, name, addr)
}
