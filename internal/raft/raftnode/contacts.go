package raftnode

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/peers"
)

// A node without state looks for its cluster wherever it can, because its peers list may be
// outdated: at the addresses to join, among the nodes of the list that it knew last and of gossip,
// and among those that dial it.

const (
	// listenTime is how long a node without state waits for members, which dial it every announcePause.
	listenTime = 2 * time.Second
	// probeTimeout bounds the search at the addresses to join.
	probeTimeout = time.Second
	// maxCallers bounds the nodes that are remembered from handshakes.
	maxCallers = 16
)

// listens reports whether the node waits for members before it forms a cluster. Clusters in memory
// do not, nor do those of several nodes on loopback, which are made for trials and tests.
func (c Config) listens() bool {
	all := c.Peers().Peers
	trial := len(all) > 1 && !slices.ContainsFunc(all, func(p *peers.Peer) bool { return !p.IsLoopback() })
	return c.Dir != "" && !c.Unknown && !trial
}

// contacts returns the names of the nodes that may be members, apart from those in the peers list.
func (n *Node) contacts(ctx context.Context) []string {
	if !n.cfg.Join || n.served { // else a member has just sent the list
		for _, id := range n.membersAtJoinAddrs(ctx) {
			n.addCaller(id.Name, id.Addr.String())
		}
	}

	list := n.cfg.Peers()
	names := slices.DeleteFunc(slices.Collect(maps.Keys(n.cfg.Contacts())), func(name string) bool {
		_, err := list.Get(name)
		return err == nil
	})

	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.AppendSeq(names, maps.Keys(n.callers))
}

// membersAtJoinAddrs returns the members, of any cluster, that answer at the addresses to join.
func (n *Node) membersAtJoinAddrs(ctx context.Context) []link.Identity {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()

	found := slices.Collect(maps.Values(n.link.ProbeAll(ctx, n.cfg.JoinAddrs)))
	return slices.DeleteFunc(found, func(id link.Identity) bool { return id.ClusterID == "" })
}

// CheckJoinAddrs returns a warning for each member of another cluster at the addresses to join. It blocks for a second at most.
func (n *Node) CheckJoinAddrs(ctx context.Context) (warnings []string) {
	own := n.bootstrap.Identity().Record
	if own == nil {
		return nil
	}

	for _, id := range n.membersAtJoinAddrs(ctx) {
		if id.ClusterID != own.ClusterID {
			warnings = append(warnings, fmt.Sprintf("it belongs to cluster %s, and Config.Join (--join) names %s at %s, which belongs to cluster %s: "+
				"correct the address or, to join that cluster, stop this node, move %s away, and start it", own.ClusterID, id.Name, id.Addr, id.ClusterID, n.cfg.Dir))
		}
	}
	return warnings
}

// addCaller remembers the address of a member of any cluster.
func (n *Node) addCaller(name, addr string) {
	n.mu.Lock()
	before, known := n.callers[name]
	if !known && len(n.callers) >= maxCallers {
		for other := range n.callers {
			delete(n.callers, other)
			break
		}
	}
	n.callers[name] = addr
	n.mu.Unlock()

	if before != addr {
		n.bootstrap.Wake()
	}
}

// locate returns a control address of the node with this name. A node that has the state relies on
// the current peers list. Others take any address that they know, and callers retry.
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

// Heard takes each hello that is meant for this node, also if it is refused afterwards. It does not block.
func (n *Node) Heard(hello link.Hello) {
	own := n.bootstrap.Identity()
	if hello.Purpose == link.Observe && hello.ToID != 0 && own.Record == nil && n.cfg.Dir != "" {
		n.addStranger(hello) // the observer has outlived this node's state
	}
	if hello.RaftID == 0 || n.cfg.Observer {
		return
	}
	if hello.ClusterID == "" || hello.To == "" || own.Record != nil && (own.Record.ClusterID == hello.ClusterID || !own.Alone) {
		return
	}

	n.addCaller(hello.Name, hello.Addr.String())
	if hello.Purpose == link.Bootstrap {
		return // it may be another node's yieldTo, and asking back would never end
	}
	n.addStranger(hello)
}

func (n *Node) addStranger(hello link.Hello) {
	select {
	case n.strangers <- hello:
	default: // it will dial again
	}
}

// followStrangers acts on members of clusters that expect this node although it does not belong to
// them, until the node is closed.
func (n *Node) followStrangers() {
	for {
		select {
		case hello := <-n.strangers:
			if hello.Purpose == link.Raft || hello.Purpose == link.Observe {
				n.bootstrap.See(n.running, hello.ClusterID)
			}
			if hello.Purpose != link.Observe {
				n.yieldTo(hello)
			}
		case <-n.running.Done():
			return
		}
	}
}

// yieldTo halts this node if it has formed a cluster alone, is still its only voter, and an older
// cluster lists it (S1). A cluster that has a member of this name is the older one whatever the
// clocks say, since this state directory has never belonged to it.
func (n *Node) yieldTo(hello link.Hello) {
	own, replica, member := n.bootstrap.Identity(), n.current(), n.membership()
	if !own.Alone || replica == nil || !replica.IsOnlyVoter() || hello.ClusterID == own.Record.ClusterID {
		return
	}

	older := hello.ClusterID
	if hello.Purpose != link.Raft {
		older = n.bootstrap.OlderCluster(n.running, hello.Name)
	}
	if older == "" {
		return
	}

	if err := n.bootstrap.Supersede(n.running, older); err != nil {
		n.log.Error("cannot record the older cluster in the state directory", "dir", n.cfg.Dir, "error", err)
	}
	member.end(n.superseded(own.Record.ClusterID, older))
}

func (n *Node) superseded(own, older string) error {
	remedy := fmt.Sprintf("its state is intact: to join the older cluster, stop this node, move %s away, and start it; "+
		"to keep its own, stop the nodes of the older one and run `kith recover --dir %[1]s`", n.cfg.Dir)
	if n.cfg.Dir == "" {
		remedy = "to join the older cluster, restart this node with that cluster's peers list or with Config.Join (--join)"
	}
	return &consensus.HaltError{Err: fmt.Errorf("it has formed cluster %s alone, and the older cluster %s lists it; %s", own, older, remedy)}
}
