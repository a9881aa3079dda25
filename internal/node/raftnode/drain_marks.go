package raftnode

import (
	"context"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/draining"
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

// drainMark is one version of the key with which an operator has drained a node, or its shards.
type drainMark struct {
	key      string
	node     string
	revision kv.Revision
	ofPeer   bool // the node is known to have been a peer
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

		if status.State == "leader" {
			n.endMaintenance(ctx)
		}

		before := gone
		gone = make(map[drainMark]time.Duration)
		for _, mark := range n.orphanedMarks(state.DrainedPrefix, draining.MaintenancePrefix) {
			gone[mark] = before[mark] + markRound
			if gone[mark] > markLife && status.State == "leader" {
				n.deleteMark(ctx, mark)
			}
		}
	}
}

// endMaintenance ends the drains of peers that have been removed. Such a peer is not restarting.
func (n *Node) endMaintenance(ctx context.Context) {
	for _, mark := range n.orphanedMarks(draining.MaintenancePrefix) {
		if mark.ofPeer {
			n.deleteMark(ctx, mark)
		}
	}
}

// orphanedMarks returns the marks with these prefixes whose nodes are not in the local state.
func (n *Node) orphanedMarks(prefixes ...string) (marks []drainMark) {
	_ = n.View(func(m *state.Machine) { // without a state there are none
		for _, prefix := range prefixes {
			for item := range m.Range(prefix, "") {
				node, ofPeer := strings.TrimPrefix(item.Key, prefix), string(item.Value) == draining.OfPeer
				if !m.KnowsNode(node) || ofPeer && !m.ListsPeer(node) {
					marks = append(marks, drainMark{item.Key, node, kv.Revision(item.Revision), ofPeer})
				}
			}
		}
	})
	return marks
}

// deleteMark deletes a mark unless it was set again. After an error, the next round tries again.
func (n *Node) deleteMark(ctx context.Context, mark drainMark) {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, markRound, late.Commit)
	defer cancel()

	if _, err := kv.NewStore(n).Delete(ctx, mark.key, kv.IfRevision(mark.revision)); err != nil {
		n.log.Debug("cannot delete a drain mark", "drained", mark.node, "err", err)
		return
	}
	n.log.Info("deleted the drain mark of a node that is gone", "drained", mark.node)
}
