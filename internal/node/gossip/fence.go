package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

const (
	// foreignTime is how long a handshake with a node of another cluster is remembered.
	foreignTime = time.Minute
	// maxForeign bounds the nodes that are remembered.
	maxForeign = 1024
	// startTime is how long a node without a cluster drops packets from unknown nodes after it
	// starts. A sender whose probe gets no answer then dials this node, and the handshake shows the
	// sender's cluster.
	startTime = 3 * time.Second
)

// Fence separates the gossip of two clusters that have the same label and key. Such clusters meet
// when a node gets an address that a node of the other cluster used before. Its methods are safe
// for concurrent use.
type Fence struct {
	gossip    *membership.Gossip
	clusterID func() string
	list      func() *peers.Peers
	began     time.Time

	mu      sync.Mutex // guards the fields below
	foreign map[netip.AddrPort]foreignNode
	reached string // the cluster of the last accepted node that had a cluster ID
}

// foreignNode is a node that was refused.
type foreignNode struct {
	clusterID string
	until     time.Time
}

// NewFence returns the fence of g. clusterID returns the cluster that this node belongs to or has
// decided to join, "" if there is none. list returns the current peers list. Neither may block.
func NewFence(g *membership.Gossip, clusterID func() string, list func() *peers.Peers) *Fence {
	return &Fence{
		gossip:    g,
		clusterID: clusterID,
		list:      list,
		began:     time.Now(),
		foreign:   make(map[netip.AddrPort]foreignNode),
	}
}

// ClusterID returns the ID of this node's cluster, or "" until this node has chosen a cluster. It
// does not block.
func (f *Fence) ClusterID() string { return f.clusterID() }

// Accepts reports whether a node may connect to the message port. If this node has recently met
// another cluster, a caller without a cluster ID must be known to gossip. An unknown caller may be
// about to join the other cluster, and its connection would stay open afterwards. Accepts does not
// block.
func (f *Fence) Accepts(name string, incarnation uint64, clusterID string) bool {
	if clusterID != "" || !f.hasForeign() {
		return f.mayBeOwn(clusterID)
	}

	m, known := f.gossip.Member(name)
	return known && uint64(m.Incarnation) == incarnation
}

// mayBeOwn reports whether a node with this cluster ID may belong to this node's cluster. Nodes
// without a cluster have the ID "". If this node has no cluster yet, it compares the ID with
// f.reached.
func (f *Fence) mayBeOwn(clusterID string) bool {
	own := f.clusterID()
	if own == "" {
		f.mu.Lock()
		own = f.reached
		f.mu.Unlock()
	}
	return clusterID == "" || clusterID == own
}

// check returns nil if this node may gossip with the other node, and otherwise the reason. dialed
// is true if this node opened the connection.
func (f *Fence) check(other link.Identity, dialed bool) error {
	own := f.clusterID()
	allowed := f.mayBeOwn(other.ClusterID)
	if other.ClusterID == "" {
		// The caller may be a new node of the other cluster. Gossip must not treat its name as a
		// conflict with the listed peer of that name.
		if allowed = dialed || !f.hasForeign() || !f.listsElsewhere(other); !allowed {
			return fmt.Errorf("%s is listed at another address than %s, and two clusters meet here", other.Name, other.Addr)
		}
	} else if !allowed {
		// Peers that list each other gossip, so that both clusters can report the mistake.
		allowed = dialed && own == "" || f.lists(other)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if allowed {
		delete(f.foreign, other.Addr)
		if other.ClusterID != "" {
			f.reached = other.ClusterID
		}
		return nil
	}

	if _, known := f.foreign[other.Addr]; known || len(f.foreign) < maxForeign {
		f.foreign[other.Addr] = foreignNode{other.ClusterID, time.Now().Add(foreignTime)}
	}
	if own == "" {
		return fmt.Errorf("it has no cluster yet, and its peers list does not lead to cluster %s", other.ClusterID)
	}
	if dialed {
		return fmt.Errorf("it belongs to cluster %s, and this node to %s: correct or remove its entry in the peers list", other.ClusterID, own)
	}
	return fmt.Errorf("it belongs to cluster %s, not to %s: correct or remove its entry in the peers list", own, other.ClusterID)
}

// checkUnlisted refuses a caller that has no cluster and is not in the peers list, unless it asks
// to join. The rule applies only if this node has recently met another cluster. The caller may be a
// new node of that cluster, and its gossip would mix the members of both clusters.
func (f *Fence) checkUnlisted(h link.Hello) error {
	if h.ClusterID != "" || h.Purpose == link.Join || !f.hasForeign() {
		return nil
	}

	if _, err := f.list().Get(h.Name); err != nil {
		return fmt.Errorf("its peers list does not have %s, and two clusters meet there", h.Name)
	}
	return nil
}

// lists reports whether the peers list has a node at its IP address.
func (f *Fence) lists(id link.Identity) bool {
	p, err := f.list().Get(id.Name)
	return err == nil && p.ControlEndpoint() == id.Addr.String()
}

// listsElsewhere reports whether the peers list has a node's name at another address. If the entry
// has a host name, its address is the address at which gossip sees the peer alive.
func (f *Fence) listsElsewhere(id link.Identity) bool {
	p, err := f.list().Get(id.Name)
	if err != nil || f.lists(id) {
		return false
	}

	m, known := f.gossip.Member(id.Name)
	return Moved(p, id.Addr) || known && m.Status == membership.StatusAlive && m.Addr != id.Addr
}

// hasForeign reports whether this node has recently met another cluster. It forgets a foreign node
// after foreignTime, or when this node has joined that node's cluster.
func (f *Fence) hasForeign() bool {
	f.mu.Lock()
	empty := len(f.foreign) == 0
	f.mu.Unlock()
	if empty {
		return false
	}

	own, now := f.clusterID(), time.Now()
	f.mu.Lock()
	defer f.mu.Unlock()
	for addr, node := range f.foreign {
		if node.clusterID != own && now.Before(node.until) {
			return true
		}
		delete(f.foreign, addr)
	}
	return false
}

// HandlePacket passes a datagram to gossip, unless it may come from another cluster. Packets do not
// name their cluster. So if this node has recently met another cluster, it accepts packets only
// from known nodes. HandlePacket does not block.
func (f *Fence) HandlePacket(b []byte, from netip.AddrPort, at time.Time) {
	wary := f.hasForeign() || at.Sub(f.began) < startTime && f.clusterID() == ""
	if !wary || f.knows(from) {
		f.gossip.HandlePacket(b, from, at)
	}
}

// knows reports whether gossip has a node at this address that is not foreign.
func (f *Fence) knows(addr netip.AddrPort) bool {
	f.mu.Lock()
	node, refused := f.foreign[addr]
	f.mu.Unlock()
	if refused && !f.mayBeOwn(node.clusterID) {
		return false
	}
	return slices.ContainsFunc(f.gossip.Members(), func(m membership.Member) bool { return m.Addr == addr })
}
