package raftnode

import (
	"context"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/kv"
)

const (
	// markLife is how long a drain mark outlasts its node. The cluster cannot tell an observer that
	// restarts from one that is gone.
	markLife = 45 * time.Minute
	// markRound is the time between two checks of the marks.
	markRound = 15 * time.Second
)

// drainMark is one version of the key that marks a node as drained.
type drainMark struct {
	node     string
	revision kv.Revision
}

// ExpireDrainMarks deletes the marks of nodes that have been gone for markLife. Every node measures
// that time, so that a change of leader does not restart it. Time without a leader does not count,
// because no node can return then. It blocks until ctx ends.
func (n *Node) ExpireDrainMarks(ctx context.Context) {
	var gone map[drainMark]time.Duration
	for wakeup.Sleep(ctx, markRound) {
		status := n.Status()
		if status.Leader == "" {
			continue
		}

		before := gone
		gone = make(map[drainMark]time.Duration)
		for _, mark := range n.orphanedMarks() {
			gone[mark] = before[mark] + markRound
			if gone[mark] > markLife && status.State == "leader" {
				n.deleteMark(ctx, mark)
			}
		}
	}
}

// orphanedMarks returns the marks of nodes that are not in the local state.
func (n *Node) orphanedMarks() (marks []drainMark) {
	_ = n.View(func(m *state.Machine) { // without a state there are none
		for item := range m.Range(state.DrainedPrefix, "") {
			if node := strings.TrimPrefix(item.Key, state.DrainedPrefix); !m.KnowsNode(node) {
				marks = append(marks, drainMark{node, kv.Revision(item.Revision)})
			}
		}
	})
	return marks
}

// deleteMark deletes a mark unless it was set again. After an error, the next round tries again.
func (n *Node) deleteMark(ctx context.Context, mark drainMark) {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, markRound, late.Commit)
	defer cancel()

	if _, err := kv.NewStore(n).Delete(ctx, state.DrainedPrefix+mark.node, kv.IfRevision(mark.revision)); err != nil {
		n.log.Debug("cannot delete a drain mark", "drained", mark.node, "err", err)
		return
	}
	n.log.Info("deleted the drain mark of a node that is gone", "drained", mark.node)
}
