package kith

import (
	"context"
	"slices"

	"github.com/kith-go/kith/internal/api/usage"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/transport"
)

// Checkup is the result of a node's examination of itself and its connections.
// See [kithtype.Checkup] for its fields.
type Checkup = kithtype.Checkup

// PeerCheckup describes how a node reaches a peer.
// See [kithtype.PeerCheckup] for its fields.
type PeerCheckup = kithtype.PeerCheckup

// PortCheckup is the result of an attempt to reach a port.
// See [kithtype.PortCheckup] for its fields.
type PortCheckup = kithtype.PortCheckup

// Checkup examines this node, and tries to reach the peers of [Checkup].Peers on each port. It
// blocks for at most six seconds, or until ctx ends. Ports that have not answered by then count as
// silent. If the disk hangs, Checkup waits three seconds for the disk, even after ctx has ended. In
// a busy program, both of these waits grow with [ConsensusStatus].SchedulingDelay.
func (n *Node) Checkup(ctx context.Context) Checkup {
	c := n.health.Checkup(ctx)
	c.Status = n.newStatus(c)
	c.Consensus, c.Locations, c.Peers = c.Status.Consensus, slices.Clone(c.Locations), append([]PeerCheckup{}, c.Peers...)
	return c
}

// CheckPeers tries to reach the named peers or observers on each port, as [Node.Checkup] does. It
// skips this node. It blocks until all checks are done or ctx ends. A name is not checked if it is
// unknown, or if ctx ends before its turn. The ports in the result for such a name have an empty
// Address.
func (n *Node) CheckPeers(ctx context.Context, names ...string) []PeerCheckup {
	return n.health.CheckPeers(ctx, names)
}

// handleCheckup serves the checkup to other nodes.
func (n *Node) handleCheckup(ctx context.Context, request transport.Message) (transport.Message, error) {
	// Requests of other nodes can arrive before Start has returned.
	select {
	case <-n.started:
	case <-ctx.Done():
		return transport.Message{}, context.Cause(ctx)
	}

	c := n.Checkup(ctx)
	if request.Header[usage.Header] == "" || request.Peer == "" { // clients of the message port must not see keys
		c.Load.Usage = kithtype.Usage{}
	}
	return jsonMessage(c)
}
