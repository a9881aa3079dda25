package raftnode

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/peers"
)

// A node without state looks for its cluster wherever it can, because its peers list may be
// outdated. This file gathers the evidence and delivers it. Package bootstrap decides what it
// means.

const (
	// listenTime is how long a node without state waits for members, which dial it every announcePause.
	listenTime = 2 * time.Second
	// maxCallers bounds the nodes that are remembered from handshakes.
	maxCallers = 16
)

// listens reports whether the node waits for members to dial it before it forms a cluster. An in-memory
// cluster does not wait. Neither does a cluster of several nodes on loopback, which is meant for trials
// and tests.
func (c Config) listens() bool {
	all := c.Peers().Peers
	trial := len(all) > 1 && !slices.ContainsFunc(all, func(p *peers.Peer) bool { return !p.IsLoopback() })
	return c.Dir != "" && !c.Unknown && !trial
}

// ClusterID returns the ID of the cluster that this node belongs to, observes or has decided to
// join, "" while it is undecided. It does not block.
func (n *Node) ClusterID() string { return n.bootstrap.ClusterID() }

// view returns what the bootstrap compares with other nodes.
func (n *Node) view() bootstrap.View {
	view := bootstrap.View{Listed: entriesOf(n.cfg.Peers())}
	if n.cfg.Observer {
		view.Observes, view.HasLeader = n.cfg.Joined, n.Status().Leader != ""
	} else {
		view.Leaderless = n.Leader() == ""
	}
	return view
}

func entriesOf(list *peers.Peers) []bootstrap.Entry {
	var all []bootstrap.Entry
	for _, p := range list.Sorted() {
		all = append(all, bootstrap.Entry{Name: p.Name, Addr: p.ControlEndpoint()})
	}
	return all
}

// recordHistory passes each change of the agreed list to the bootstrap, until the node is closed.
func (n *Node) recordHistory() {
	changed, cancel := n.WatchPeers()
	defer cancel()

	var last []bootstrap.Entry
	for next := uint64(1); ; {
		lists := n.PeersHistory(next)
		for _, revision := range slices.Sorted(maps.Keys(lists)) {
			entries := entriesOf(lists[revision])
			n.bootstrap.ListChanged(n.running, last, entries)
			last, next = entries, revision+1
		}

		select {
		case <-changed:
		case <-n.running.Done():
			return
		}
	}
}

// contacts implements bootstrap.Config.Contacts. It returns as members the nodes of a cluster that
// answer at the addresses to join, the nodes that gossip knows, and the nodes in the last agreed list.
func (n *Node) contacts(ctx context.Context) (members []bootstrap.Contact, empty []bootstrap.Entry) {
	if n.cfg.Joined == "" || n.served { // else a member has just sent the list
		for _, id := range n.probe(ctx, n.cfg.JoinAddrs) {
			if id.ClusterID == "" {
				empty = append(empty, bootstrap.Entry{Name: id.Name, Addr: id.Addr.String()})
			} else {
				members = append(members, bootstrap.Contact{Name: id.Name, Addr: id.Addr.String(), Source: bootstrap.Named})
			}
		}
	}

	for name, addr := range n.cfg.Contacts() {
		members = append(members, bootstrap.Contact{Name: name, Addr: addr, Source: bootstrap.Known})
	}
	return members, empty
}

// Heard processes each hello that is meant for this node, even if the hello is refused afterwards. It
// does not block.
func (n *Node) Heard(hello link.Hello) {
	dial, ok := eventOf(hello)
	own := n.bootstrap.Identity()
	switch {
	case !ok || n.cfg.Observer:
	case own.Record == nil:
		n.bootstrap.Hear(dial)
	case own.Alone && own.Record.ClusterID != dial.ClusterID && dial.Kind != bootstrap.ObserverDialed:
		select {
		case n.strangers <- dial:
		default: // it will dial again
		}
	}
}

// eventOf converts a hello to a bootstrap event. It returns false if the hello says nothing about a
// cluster that expects this node.
func eventOf(hello link.Hello) (bootstrap.Event, bool) {
	event := bootstrap.Event{
		Kind:      bootstrap.MemberProbed,
		Name:      hello.Name,
		Addr:      hello.Addr.String(),
		ClusterID: hello.ClusterID,
	}

	switch {
	case hello.ClusterID == "":
		return event, false
	case hello.RaftID == 0:
		event.Kind = bootstrap.ObserverDialed
	case hello.To == "" || hello.Purpose == link.Bootstrap: // answering a bootstrap poll with a poll would never end
		return event, false
	case hello.Purpose == link.Raft:
		event.Kind = bootstrap.MemberDialed
	}
	return event, true
}

// greeted records the handshake of a node that has run before and is about to start (S1).
func (n *Node) greeted(hello link.Hello) {
	n.bootstrap.Hear(bootstrap.Event{
		Kind: bootstrap.Greeted,
		Name: hello.Name,
		Addr: hello.Addr.String(),
	})
}

// addCaller remembers the address of a member of this node's cluster.
func (n *Node) addCaller(name, addr string) {
	n.mu.Lock()
	defer n.mu.Unlock()

	if _, known := n.callers[name]; !known && len(n.callers) >= maxCallers {
		for other := range n.callers {
			delete(n.callers, other)
			break
		}
	}
	n.callers[name] = addr
}

// locate returns a control address of the node with this name. If this node has the replicated state,
// it relies on the current peers list. Otherwise it picks any address that it knows, and the caller
// retries.
func (n *Node) locate(name string) (string, error) {
	listed, err := n.cfg.Locate(name)
	if replica := n.current(); err == nil && replica != nil && replica.HasState() {
		return listed, nil
	}

	known := n.cfg.Contacts()[name]
	n.mu.Lock()
	all := []string{listed, known, n.callers[name]}
	n.mu.Unlock()

	if all = slices.DeleteFunc(all, func(addr string) bool { return addr == "" }); len(all) == 0 {
		return "", err
	}
	return all[rand.IntN(len(all))], nil
}
