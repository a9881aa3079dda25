// Package listing gets nodes into the agreed peers list, at addresses where members reach them (S23).
//
// A [Registrar] serves requests to join and to move: it runs the probes that package placement needs,
// and writes the result to the list. A [Mover] makes such requests for this node's own entry.
package listing

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/placement"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
)

// JoinTimeout is how long a member works on a request, at most.
const JoinTimeout = 10 * time.Second

// aliveTimeout is how long a node that gossip sees alive has to answer a probe, and goneTimeout is
// the limit for any other node. A member that is starting waits only two seconds for the result.
const (
	aliveTimeout = 1500 * time.Millisecond
	goneTimeout  = 300 * time.Millisecond
)

// Cluster is this node's part in consensus. raftnode.Node documents the methods.
type Cluster interface {
	ClusterID() string
	Status() kithtype.ConsensusStatus
	AgreedPeers() (list *peers.Peers, revision uint64)
	ReadPeers(ctx context.Context) (*peers.Peers, error)
	PlacePeers(ctx context.Context, edit func(agreed *peers.Peers) (*peers.Peers, error)) (*peers.Peers, error)
}

// Node has the parts of this node that the package uses.
type Node struct {
	Name        string
	Incarnation uint64
	// JoinAddrs are control addresses of possible members.
	JoinAddrs []string
	// Peers returns the current peers list.
	Peers func() *peers.Peers
	// Recorded has the same meaning as placement.Facts.Recorded.
	Recorded bool
	// Alive reports whether gossip sees the node with this name alive.
	Alive func(name string) bool

	Cluster Cluster
	Link    *link.Link
	Late    *late.Meter
	Log     *slog.Logger
}

// others returns the listed peers without this node.
func (n Node) others() []*peers.Peer {
	return slices.DeleteFunc(slices.Clone(n.Peers().Peers), func(p *peers.Peer) bool { return p.Name == n.Name })
}

// runs reports whether the probed node answers. A node that is leaving does not count.
func (n Node) runs(ctx context.Context, p placement.Probe) bool {
	timeout := goneTimeout
	if n.Alive(p.Name) {
		timeout = aliveTimeout
	}
	ctx, cancel := n.Late.WithTimeout(ctx, timeout, late.Handshake)
	defer cancel()

	other, err := n.Link.Identify(ctx, p.Addr)
	isMember := other.RaftID != 0 && other.ClusterID == n.Cluster.ClusterID()
	return err == nil && isMember && other.Name == p.Name && other.Incarnation != p.Except
}
