package raftnode

import (
	"context"
	"fmt"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
)

// Removals returns the removals that nodes have announced, by node. It does not block.
func (n *Node) Removals() (all map[string]state.Removal) {
	_ = n.View(func(m *state.Machine) { all = m.Removals() }) // without a state there are none
	return all
}

// SetRemoval stores a node's announcement. It blocks until the result is known, or ctx ends.
func (n *Node) SetRemoval(ctx context.Context, node string, r state.Removal) error {
	return n.proposeRemoval(ctx, state.SetRemoval(node, r))
}

// DeleteRemoval deletes a node's announcement. It blocks until the result is known, or ctx ends.
func (n *Node) DeleteRemoval(ctx context.Context, node string) error {
	return n.proposeRemoval(ctx, state.DeleteRemoval(node))
}

func (n *Node) proposeRemoval(ctx context.Context, cmd *statepb.Command) error {
	result, err := n.Propose(ctx, cmd)
	if err == nil && result.GetCode() != statepb.Result_OK {
		return fmt.Errorf("kith: announce a removal: %v %s", result.GetCode(), result.GetDetail())
	}
	return err
}

// OnRemoval calls fn after each change of this node's announcement. fn must not block.
func (n *Node) OnRemoval(fn func()) (cancel func()) {
	if n.cfg.Observer { // it announces nothing
		return func() {}
	}
	return n.Listen(state.RemovalPrefix+n.cfg.Name, fn)
}

// VotersChange reports whether writes still need a majority of former voters. It does not block.
func (n *Node) VotersChange() (joint bool) {
	_ = n.View(func(m *state.Machine) { joint = len(m.Cluster().GetConfiguration().GetOutgoing()) > 0 })
	return joint
}
