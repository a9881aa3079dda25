package raftnode

import (
	"context"
	"errors"
	"slices"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus"
)

// A node learns of its removal when a member refuses its Raft connection. But Raft dials only the
// members in the node's own state, and all of those may have been replaced.

// maxWitnesses limits how many nodes from gossip one check probes, and how many members it asks.
const maxWitnesses = 3

// removal is a member's statement that the cluster has removed a Raft ID.
type removal struct {
	raftID  uint64
	witness string
}

// RemovalWitness returns the name of a member that is unknown to this node's state, and that has
// refused this node because it was removed. It returns "" if there is no such member. It does not
// block.
func (n *Node) RemovalWitness() string {
	if r := n.removal.Load(); r != nil && r.raftID == n.bootstrap.Identity().RaftID {
		return r.witness
	}
	return ""
}

// checkRemoval updates [Node.RemovalWitness] if this node has no leader. found are the nodes that
// have just answered at the addresses to join.
func (n *Node) checkRemoval(ctx context.Context, found []link.Identity) {
	replica := n.current()
	if replica == nil || n.cfg.Observer || n.RemovalWitness() != "" {
		return
	}
	s := replica.Status()
	if s.Leader != "" {
		return
	}

	ctx, cancel := n.cfg.Late.WithTimeout(ctx, 2*probeTimeout, 2*late.Handshake)
	defer cancel()

	unknown := slices.DeleteFunc(slices.Concat(found, n.probeLiveContacts(ctx)), func(id link.Identity) bool {
		known := slices.ContainsFunc(s.Members, func(m consensus.MemberStatus) bool { return m.RaftID == id.RaftID })
		return known || id.RaftID == 0 || id.ClusterID != s.ClusterID
	})
	for _, id := range unknown[:min(len(unknown), maxWitnesses)] {
		conn, _, err := n.link.Dial(ctx, link.Call{Name: id.Name, Addr: id.Addr.String(), Purpose: link.Raft, RaftID: id.RaftID})
		if err == nil {
			conn.Close()
		} else if refusal, ok := errors.AsType[*link.Refusal](err); ok && refusal.Code == link.CodeRemoved {
			n.removal.Store(&removal{s.RaftID, id.Name})
			return
		}
	}
}

// probeLiveContacts returns some of the other nodes that gossip sees alive.
func (n *Node) probeLiveContacts(ctx context.Context) []link.Identity {
	var addrs []string
	for name, addr := range n.cfg.Contacts() {
		if len(addrs) < maxWitnesses && name != n.cfg.Name && n.cfg.Alive(name) {
			addrs = append(addrs, addr)
		}
	}
	return n.probe(ctx, addrs)
}
