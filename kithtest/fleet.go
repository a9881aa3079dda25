package kithtest

import (
	"context"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/peers"
)

// virtualPort is the message port of virtual nodes.
const virtualPort = 7318

// Add adds a node with a new name to the peers list of all nodes, and starts it with an empty disk.
// It does not wait until the cluster has admitted it; call Ready for that. The node becomes a voter
// or a learner.
func (c *Cluster) Add(name string) *kith.Node {
	c.t.Helper()
	c.checkNew(name)

	list := c.Peers()
	p := &peers.Peer{Name: name, IPAddr: "127.0.0.1"}
	for _, other := range list.Peers {
		p.PID = max(p.PID, other.PID)
	}
	p.PID++

	if c.network != nil {
		p = c.newVirtualPeer(p.PID, name)
	} else {
		p.Port, p.ControlPort = c.reservePorts()
	}
	list.Peers = append(list.Peers, p)
	c.setOwnLists(list)
	return c.Restart(name)
}

// AddObserver starts an observer with a new name; see kith.Config.Observer. It blocks until the
// cluster exists. The other methods work on it as on any node, and after Restart it is an observer
// again.
func (c *Cluster) AddObserver(name string) *kith.Node {
	c.t.Helper()
	c.checkNew(name)

	addr := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if c.network != nil {
		addr = c.newAddr(name)
	}
	c.mu.Lock()
	c.observers[name] = addr
	c.mu.Unlock()
	return c.Restart(name)
}

// Retire makes the node or observer called name leave for good, with kith.Node.Retire, and discards its
// disk. The name can be added again.
func (c *Cluster) Retire(name string) {
	c.t.Helper()
	if err := c.take(name).Retire(context.Background()); err != nil {
		c.t.Fatalf("kithtest: %s retiring: %v", name, err)
	}

	c.mu.Lock()
	delete(c.observers, name)
	delete(c.disks, name)
	c.mu.Unlock()
	if err := os.RemoveAll(filepath.Join(c.dir, name)); err != nil {
		c.t.Fatalf("kithtest: %v", err)
	}

	if list := c.Peers(); list.Remove(name) == nil {
		c.setOwnLists(list)
	}
}

func (c *Cluster) checkNew(name string) {
	c.t.Helper()
	if _, known := c.addrs()[name]; known {
		c.t.Fatalf("kithtest: there is a node %s already; use Restart", name)
	}
}

func (c *Cluster) isObserver(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.observers[name]
	return ok
}

// addrs returns the addresses of the listed nodes and the observers, by name.
func (c *Cluster) addrs() map[string]netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()

	all := maps.Clone(c.observers)
	for _, p := range c.list.Peers {
		if all[p.Name], _ = netip.ParseAddr(p.IPAddr); p.IPAddr == "" {
			all[p.Name] = c.machines[p.Name]
		}
	}
	return all
}

// newAddr gives a virtual node the next address that no node has had.
func (c *Cluster) newAddr(name string) netip.Addr {
	used := slices.Collect(maps.Values(c.addrs()))

	c.mu.Lock()
	for c.lastAddr = c.lastAddr.Next(); slices.Contains(used, c.lastAddr); {
		c.lastAddr = c.lastAddr.Next()
	}
	addr := c.lastAddr
	c.machines[name] = addr
	c.mu.Unlock()

	c.network.AddName(name, addr)
	return addr
}
