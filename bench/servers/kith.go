package servers

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"sync"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/httpapi"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/peers"
)

// KithNode is a kith node that reports the state of its cluster. Its methods ignore the node argument,
// because jobs run in the process of the right node.
type KithNode struct {
	*kith.Node
	members []harness.Member
}

// StartKith starts a node on the loopback interface, with default settings unless s.Fast is set. It has
// no key, because the other systems do not encrypt either.
func StartKith(ctx context.Context, s harness.Spec, log *slog.Logger) (*KithNode, error) {
	cfg := KithConfig(s)
	cfg.Logger = log
	return StartKithWith(ctx, s, cfg)
}

// StartKithWithAPI is [StartKith] for a node that serves the HTTP API at its extra port. stop ends both.
func StartKithWithAPI(ctx context.Context, s harness.Spec, log *slog.Logger) (node *KithNode, stop func(), err error) {
	ln, err := httpapi.Listen(ctx, s.Members[s.Node].ExtraAddr(), "")
	if err != nil {
		return nil, nil, err
	}
	if node, err = StartKith(ctx, s, log); err != nil {
		ln.Close()
		return nil, nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() {
		if err := httpapi.Serve(ctx, ln, httpapi.New(node.Node, httpapi.Options{Logger: log})); err != nil {
			log.Error("HTTP API failed", "error", err)
		}
	})
	return node, func() { cancel(); serving.Wait(); node.Close() }, nil
}

// KithConfig returns the configuration of the voter s.Node.
func KithConfig(s harness.Spec) kith.Config {
	self := s.Members[s.Node]
	list := new(peers.Peers)
	for i, m := range s.Members {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: m.Name, IPAddr: "127.0.0.1",
			Port: uint16(m.Client), ControlPort: uint16(m.Peer)})
	}

	cfg := kith.Config{Name: self.Name, Peers: list, Dir: self.Dir}
	if s.Fast {
		cfg.ElectionTimeout = kith.MinElectionTimeout
	}
	if self.Relay != "" {
		cfg.Network = relayedNetwork{members: s.Members}
	}
	return cfg
}

// relayedNetwork dials the control ports through their relays. The datagrams of gossip go directly.
type relayedNetwork struct {
	link.System
	members []harness.Member
}

// Dial implements [kith.Network].
func (n relayedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	for _, m := range n.members {
		if address == m.PeerAddr() {
			address = m.Relay
		}
	}
	return n.System.Dial(ctx, address)
}

// StartKithWith starts a node with cfg in the cluster of s.Members.
func StartKithWith(ctx context.Context, s harness.Spec, cfg kith.Config) (*KithNode, error) {
	node, err := kith.Start(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return &KithNode{node, s.Members}, nil
}

// Leader returns the index of the leader.
func (n *KithNode) Leader(context.Context, int) (int, error) {
	s := n.Status().Consensus
	if s == nil || s.Leader == "" {
		return 0, fmt.Errorf("kith: no leader: %v", n.Status().Problems)
	}
	return harness.IndexOf(n.members, s.Leader)
}

// Applied returns the index of the last Raft entry that this node has applied.
func (n *KithNode) Applied(context.Context, int) (uint64, error) {
	s := n.Status().Consensus
	if s == nil {
		return 0, fmt.Errorf("kith: no consensus: %v", n.Status().Problems)
	}
	return s.Applied, nil
}
