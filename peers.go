package kith

import (
	"context"
	"fmt"
	"iter"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/node/locate"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/raft/state/statepb"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// contacts returns the control addresses of all possible members that this node knows, by name: those
// of the last agreed list, also from an earlier run, and those that gossip sees alive.
func (n *Node) contacts() map[string]string {
	all := make(map[string]string)
	for _, p := range n.edits.LastAgreed().Sorted() {
		all[p.Name] = p.ControlEndpoint()
	}

	for _, m := range n.Members() {
		if m.Status == membership.StatusAlive && !m.Observer {
			all[m.Name] = m.Addr.String()
		}
	}
	return all
}

// memberPeers returns the peers that a list from the server must overlap with, given the current
// one. Until this node knows the members, those are the current peers, if it is one of them.
func (n *Node) memberPeers(current *peers.Peers) *peers.Peers {
	select {
	case <-n.started:
		if members := n.raft.MemberPeers(); members != nil {
			return members
		}
	default:
	}

	if current == nil || !n.identity().IsListed(current) {
		return nil
	}
	return current
}

// peersCluster implements peerlist.Cluster.
type peersCluster struct {
	*raftnode.Node
	gossip *membership.Gossip
}

// Releases implements peerlist.Cluster.
func (c peersCluster) Releases() map[string]string {
	var cluster *statepb.Cluster
	_ = c.View(func(m *state.Machine) { cluster = m.Cluster() }) // without a state there are no members

	releases := make(map[string]string)
	for _, member := range cluster.GetMembers() {
		seen, _ := c.gossip.Member(member.GetName())
		releases[member.GetName()] = seen.Version
	}
	return releases
}

// newFileSearch returns the search for peers files that this node does not use.
func (n *Node) newFileSearch(d locate.Decision) *locate.FileSearch {
	paths := d.Searched
	if n.source.Standalone && n.cfg.Standalone {
		paths = nil
	}

	return &locate.FileSearch{
		Source:     n.source,
		Paths:      paths,
		Last:       d.Last,
		Current:    n.list.Get,
		MayList:    n.identity().MayBeListed,
		MayListNow: n.mayBeListedNow,
		Halt:       n.raft.Halt,
		Log:        n.log,
	}
}

// mayBeListedNow reports whether a list may have this node, with the machine's present addresses.
func (n *Node) mayBeListedNow(list *peers.Peers) bool {
	id := n.identity()
	id.Addresses = n.host.PresentAddresses(n.cfg.Network)
	return id.MayBeListed(list)
}

// apply makes list the current peers list. It concerns the other peers: this node keeps its own
// entry until it restarts.
func (n *Node) apply(list *peers.Peers) error {
	if _, err := endpoint.ClusterName(n.cfg.Cluster, list); err != nil {
		return err
	}

	n.applying.Lock()
	defer n.applying.Unlock()
	if n.running.Err() != nil {
		return ErrClosed
	}

	pending := n.endpoint.Pending(list, n.dir == "")
	diff, pendingChanged := n.list.Set(list, pending)
	gossip.SetPeers(n.gossip, list, n.Name())
	n.router.Update()
	n.raft.SetPeers(list)

	if !diff.Empty() {
		n.log.Info("the peers list changed", "path", n.endpoint.PeersPath, "diff", diff.String())
	}
	if pendingChanged && pending != "" && !n.raft.Leaving() {
		n.log.Warn("this node keeps its former entry in the peers list", "reason", pending)
	}
	return nil
}

// SetPeers edits the peers list on a node that was started with Config.Peers. The difference to the
// list that this node was given before applies to the whole cluster: peers are added, removed or
// changed everywhere, and Raft's voters follow. Changes to a node's own entry take effect when it
// restarts.
//
// SetPeers does not block: the edit applies on this node at once, and elsewhere when a majority
// of the voters has agreed. An edit of an entry that was changed elsewhere meanwhile does not
// apply, nor does a list that has too few of the present members to be this cluster's (see
// [peers.Peers.CheckOverlap]). A list that removes most of the voters waits until they have stopped
// or got such a list too; [Node.EditPeers] does not. [Status].PeersConflicts reports all three. On an
// observer, whose own list only provides contacts, SetPeers changes nothing.
//
// Errors, after which the list is unchanged: [ErrPeersFromFile] if the node follows a file
// or a server, [ErrClosed], the cause of ctx, and a *peers.InvalidError with all faults of the
// list.
func (n *Node) SetPeers(ctx context.Context, list *peers.Peers) error {
	if n.cfg.Peers == nil {
		return ErrPeersFromFile
	}
	if err := list.Validate(); err != nil {
		return fmt.Errorf("kith: %w", err)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if n.cfg.Observer {
		return nil
	}
	return n.edits.Edit(list.Clone())
}

// EditPeers changes the peers list of the whole cluster, on any node. It calls edit with a copy of
// the agreed list, again if another edit was faster, and blocks until a majority of the voters has
// agreed on the result, or ctx ends. edit must not call this node. If the list comes from a server,
// make the same change there: the cluster returns to the server's list after about two minutes,
// but keeps added peers while they run.
//
// After these errors the list is unchanged: the error of edit, a *peers.InvalidError with all faults
// of its result, and the errors of [Node.Ready]. An error whose outcome is [Unknown] means that the
// edit may still take effect.
func (n *Node) EditPeers(ctx context.Context, edit func(*peers.Peers) error) error {
	_, err := n.raft.EditPeers(ctx, func(agreed *peers.Peers) (*peers.Peers, error) {
		list := agreed.Clone()
		err := edit(list)
		if err == nil {
			err = list.Validate()
		}
		if err == nil {
			_, err = endpoint.ClusterName("", list)
		}
		return list, err
	})
	return err
}

// Peers returns a copy of the current peers list: the nodes that should exist.
func (n *Node) Peers() *peers.Peers { return n.list.Get() }

// PeersLists returns the lists that the current one results from: this node's own, nil without
// one; the list that the cluster has agreed on, nil if this node does not know it; and the
// current one, which has this node's edits before the cluster agrees. It does not block. The lists must
// not be changed.
func (n *Node) PeersLists() (own, agreed, current *peers.Peers) {
	own, agreed, current = n.edits.Lists()
	if n.source.Standalone {
		own = nil
	}
	return own, agreed, current
}

// WatchPeers streams the peers list: first the current one, in a Change without Previous, then each
// change. Slow readers get several changes as one. If newer content of the source is invalid, the
// stream yields the reason as an error beside the current list, and continues. It ends
// when ctx ends, or with [ErrClosed] when the node has ended.
func (n *Node) WatchPeers(ctx context.Context) iter.Seq2[peers.Change, error] {
	return n.list.Watch(ctx)
}
