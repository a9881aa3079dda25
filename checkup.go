package kith

import (
	"context"
	"encoding/json"
	"time"

	"github.com/kith-go/kith/internal/doctor"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/transport"
)

// Checkup is what a node finds out about itself and its connections. The command kith doctor compares those of all nodes.
type Checkup struct {
	Status Status `json:"status"`
	// Consensus is that of Status.
	Consensus *ConsensusStatus `json:"consensus"`
	// SyncP99 is Consensus.SyncP99.
	SyncP99 time.Duration `json:"sync_p99_ns"`
	// Faults are those of Status.Problems that concern this node itself, not the other nodes or the quorum.
	Faults []string `json:"faults"`
	// Warnings describe what works now and may fail later, because of this node's configuration.
	Warnings []string `json:"warnings,omitempty"`
	// StateLimit is the quota for Consensus.StateBytes, 0 if the node does not know it.
	StateLimit uint64 `json:"state_limit"`
	// DiskFree is how many bytes the node can still write to the file system of its state directory, -1 if that is unknown.
	DiskFree int64 `json:"disk_free"`
	// OpenFiles is how many file descriptors the process uses, and MaxFiles how many it may use; 0 means unknown.
	OpenFiles int `json:"open_files"`
	MaxFiles  int `json:"max_files"`
	// Peers are the other nodes of the peers list, by PID.
	Peers []PeerCheckup `json:"peers"`
	// Time is the node's clock at the end of the checkup.
	Time time.Time `json:"time"`
}

// PeerCheckup is how a node reaches the peer Name: on its Control port over TCP, on the same port over UDP (Packets), and on its port for Messages.
type PeerCheckup = doctor.Peer

// PortCheckup is the result of an attempt to reach the port at Address. Failure is "" if the peer has answered, and otherwise "refused", "silent", "key" (it has
// another cluster key), "program" (another program listens there) or "other"; then there is an Error.
type PortCheckup = doctor.Port

// Checkup examines this node, and tries to reach each listed peer on each port. It blocks until that is done, seven seconds at most for a
// small cluster, or until ctx ends; then ports that were not reached count as silent.
func (n *Node) Checkup(ctx context.Context) Checkup {
	s := n.Status()
	c := Checkup{Status: s, Consensus: s.Consensus, SyncP99: s.Consensus.SyncP99, Faults: n.faults(s), DiskFree: -1, Peers: n.checkPeers(ctx)}
	c.Warnings = n.raft.CheckJoinAddrs(ctx)
	if own, _, _ := n.PeersLists(); !n.cfg.NoBootstrap {
		if warning := doctor.SecondCluster(own, n.Name(), s.Consensus); warning != "" {
			c.Warnings = append(c.Warnings, warning)
		}
	}
	c.OpenFiles, c.MaxFiles = host.Descriptors()
	if s.Dir != "" {
		if free, ok := host.FreeSpace(s.Dir); ok {
			c.DiskFree = free
		}
	}
	_ = n.raft.View(func(m *state.Machine) { c.StateLimit = m.Limits().GetStateBytes() }) // fails while there is no state
	c.Time = n.host.Now()
	return c
}

func (n *Node) checkPeers(ctx context.Context) []PeerCheckup {
	c := doctor.Node{
		Name: n.Name(), List: n.Peers(), Members: n.Members(), Link: n.link, Ping: n.gossip.Ping,
		Endpoint: func(name string) string { return n.Peer(name).Status().Endpoint },
	}
	if n.messages.Port() != 0 {
		c.Request = func(ctx context.Context, name string) error {
			_, err := n.Request(ctx, name, transport.SubjectPing, nil)
			return err
		}
	}
	return c.Peers(ctx)
}

// handleCheckup serves the checkup to other nodes.
func (n *Node) handleCheckup(ctx context.Context, _ transport.Message) (transport.Message, error) {
	select {
	case <-n.started: // the messages of other nodes may arrive earlier
	case <-ctx.Done():
		return transport.Message{}, context.Cause(ctx)
	}
	body, err := json.Marshal(n.Checkup(ctx))
	return transport.Message{Header: transport.Header{transport.ContentType: "application/json"}, Body: body}, err
}
