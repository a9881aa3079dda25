package raftnode

import (
	"context"
	"fmt"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/state"
)

// A member of a provisional cluster runs no replica while an older cluster works (S19). Package
// bootstrap decides which cluster is the older one.

const (
	// olderPause is the time between two searches for an older cluster.
	olderPause = 500 * time.Millisecond
	// resumeTime is how long the older cluster must be gone. It is longer than an election.
	resumeTime = 5 * time.Second
)

// yieldError is why a member of a provisional cluster does not serve. Callers may try again.
type yieldError struct {
	older bootstrap.Older
	dir   string
}

func (e *yieldError) Error() string {
	return fmt.Sprintf("this node's cluster was restored or recovered, and %s at %s still runs the older cluster %s: "+
		"to keep the restored state, stop the older cluster's nodes, empty their state directories and start them, and this node resumes by itself; "+
		"to keep the older cluster, stop this node, move %s away, and start it", e.older.Name, e.older.Addr, e.older.ClusterID, e.dir)
}

func (e *yieldError) Unwrap() error { return outcome.ErrNoQuorum }

// findOlder returns why this node must not serve now, nil if it may. It blocks for the answers of the
// peers, or until ctx ends.
func (n *Node) findOlder(ctx context.Context) error {
	if !n.bootstrap.Identity().Provisional {
		return nil
	}
	if older, found := n.bootstrap.FindOlder(ctx, entriesOf(n.cfg.ExpectedPeers())); found {
		return &yieldError{older, n.cfg.Dir}
	}
	return nil
}

// awaitNoOlder blocks while this node must yield. It fails when ctx ends or the node is closed.
func (n *Node) awaitNoOlder(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.running, func() { cancel(context.Cause(n.running)) })()

	n.mu.Lock()
	yielded := n.yielded
	n.mu.Unlock()

	for seen := time.Now(); ; {
		if err := n.findOlder(ctx); err != nil {
			n.yield(err)
			yielded, seen = true, time.Now()
		} else if ctx.Err() == nil && (!yielded || time.Since(seen) >= resumeTime) {
			break
		}
		if !wakeup.Sleep(ctx, olderPause) {
			return context.Cause(ctx)
		}
	}

	if yielded {
		n.log.Warn("the older cluster no longer works: resuming with the restored state")
		n.set(func() { n.problem, n.yielded = "", false })
	}
	return nil
}

// yield reports why this node does not serve.
func (n *Node) yield(cause error) {
	var before bool
	n.set(func() { before, n.yielded, n.problem = n.yielded, true, cause.Error() })
	n.endReplay()

	if !before {
		n.log.Error("yielding to an older cluster", "error", cause)
		n.cfg.Timeline.Add(timeline.Event{Kind: timeline.Node, Text: "it yields to an older cluster", Cause: cause.Error()})
	}
}

// watchForOlder ends the run if an older cluster turns up. It returns when the replica ends, or when
// most of the expected peers have joined.
func (n *Node) watchForOlder(member memberRun, replica *consensus.Replica) {
	for ctx := replica.Context(); wakeup.Sleep(ctx, olderPause); {
		if n.mostHaveJoined(replica) && n.bootstrap.Establish(ctx) == nil {
			return
		}
		if err := n.findOlder(ctx); err != nil && ctx.Err() == nil {
			n.yield(err)
			member.end(err)
			return
		}
	}
}

// mostHaveJoined reports whether most of the expected peers are members.
func (n *Node) mostHaveJoined(replica *consensus.Replica) bool {
	members := make(map[string]bool)
	replica.View(func(m *state.Machine) {
		for _, member := range m.Cluster().GetMembers() {
			members[member.GetName()] = true
		}
	})

	list, joined := n.cfg.ExpectedPeers().Peers, 0
	for _, p := range list {
		if members[p.Name] {
			joined++
		}
	}
	return 2*joined > len(list)
}
