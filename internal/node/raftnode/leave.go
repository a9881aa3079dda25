package raftnode

import (
	"context"
	"errors"
	"time"

	"github.com/kith-go/kith/internal/base/outcome"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/peers"
)

const (
	// drainTimeout bounds the end of the session, and the wait for calls under way.
	drainTimeout = 2 * time.Second
	// changeTimeout bounds a change of the members, which takes several commits.
	changeTimeout = 5 * time.Second
	// recordTimeout bounds the wait for the entry that records agreed time.
	recordTimeout = 500 * time.Millisecond
)

// Leave ends this node's session, so that its locks pass on at once, and hands over its leadership
// and its vote. Calls that need no session work until FinishLeave. It blocks for less than eight
// seconds, or until ctx ends.
func (n *Node) Leave(ctx context.Context) {
	n.leaving.Store(true)
	n.EndSession(ctx)
	if replica := n.current(); replica != nil {
		n.recordTime(ctx, replica)
		n.leaveStep(ctx, changeTimeout, replica.Handover,
			"leaving without handing over leadership and vote: the other nodes treat this one as failed")
	}
}

// recordTime commits an entry that only records the time, if any key has a TTL. When all nodes have
// stopped, agreed time continues from the last entry (S17). Every node does this, because the
// leader may be the last to stop, and then has no majority.
func (n *Node) recordTime(ctx context.Context, replica *consensus.Replica) {
	expires := false
	replica.View(func(m *state.Machine) { _, expires = m.NextExpiry() })
	if !expires {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	if _, err := replica.Propose(ctx, &statepb.Command{Op: &statepb.Command_Txn{Txn: new(statepb.Txn)}}); err != nil {
		n.log.Debug("leaving without recording the time", "error", err)
	}
}

// EndSession ends this node's session for a stop. It blocks for two seconds at most, or until ctx ends.
func (n *Node) EndSession(ctx context.Context) {
	if replica := n.current(); replica != nil {
		n.leaveStep(ctx, drainTimeout, replica.EndSession,
			"leaving without ending this node's session: its locks and ephemeral keys remain until the session times out")
	}
}

// FinishLeave follows Leave or Retire, and waits for calls under way. Later calls fail with ErrClosed.
// It blocks for four seconds at most, or until ctx ends.
func (n *Node) FinishLeave(ctx context.Context) {
	n.leaveStep(ctx, drainTimeout, n.calls.drain, "leaving with calls under way")

	replica := n.current()
	if replica == nil {
		return
	}
	if replica.Status().State == "leader" { // it may have won an election since
		n.leaveStep(ctx, drainTimeout, replica.Handover, "leaving as the leader: the other nodes must elect one")
	}
	n.leaveStep(ctx, drainTimeout, replica.Unregister, "leaving without notice: the cluster forgets this observer in a few seconds")
}

// Retire is Leave, and also removes this node from the agreed peers list, which takes up to five
// seconds more. It returns why the node may still be listed.
func (n *Node) Retire(ctx context.Context) error {
	n.Leave(ctx)
	if n.cfg.Observer { // it has no entry
		return nil
	}

	err := n.removeSelf(ctx)
	n.calls.closed.Store(true) // a removed node does not learn the results of calls
	return outcome.With("retire", n.cfg.Name, err, outcome.NotDone)
}

// Leaving reports whether Leave or Retire was called.
func (n *Node) Leaving() bool { return n.leaving.Load() }

func (n *Node) leaveStep(ctx context.Context, limit time.Duration, do func(context.Context) error, warning string) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	err := do(ctx)
	if err != nil && !errors.Is(err, outcome.ErrClosed) && !errors.Is(err, outcome.ErrRemoved) {
		n.log.Warn(warning, "error", err)
	}
}

// removeSelf removes this node's entry, and waits as long as the resulting change of the voters
// needs this node's vote.
func (n *Node) removeSelf(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()

	_, err := n.EditPeers(ctx, func(agreed *peers.Peers) (*peers.Peers, error) {
		name := n.cfg.Name
		if _, err := agreed.Get(name); err != nil { // the entry may have been renamed since this node started
			for _, p := range agreed.Peers {
				if p.PID == n.cfg.PID && p.ControlEndpoint() == n.cfg.Self.ControlEndpoint() {
					name = p.Name
				}
			}
		}

		list := agreed.Clone()
		if list.Remove(name) == nil && len(list.Peers) == 0 {
			return nil, errors.New("it is the last peer of the cluster, and stays in the list")
		}
		return list, nil
	})
	if errors.Is(err, outcome.ErrRemoved) {
		return nil
	}
	if replica := n.current(); replica != nil && err == nil {
		n.leaveStep(ctx, changeTimeout, replica.Handover, "leaving before the voters have changed")
	}
	return err
}
