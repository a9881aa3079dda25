package membership

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// fleet is a network of Gossips for tests in virtual time. It counts their traffic.
type fleet struct {
	t                     *testing.T
	key                   []byte
	timing                Timing
	packets, bytes, dials atomic.Int64

	mu    sync.Mutex // guards the fields below
	nodes map[netip.AddrPort]*fleetNode
	hosts int
}

// fleetNode is a Gossip and its Transport.
type fleetNode struct {
	*Gossip
	fleet *fleet
	id    Greeting
	moved atomic.Pointer[netip.AddrPort] // replaces the address in id, which still leads to it
	cut   atomic.Bool
	deaf  atomic.Bool // it receives no packets, but streams work
	// lacks is the error with which its system refuses new sockets, 0 for none.
	lacks atomic.Uintptr
}

func newFleet(t *testing.T) *fleet {
	f := &fleet{t: t, nodes: make(map[netip.AddrPort]*fleetNode)}
	t.Cleanup(func() {
		for _, n := range f.running() {
			n.kill()
		}
		time.Sleep(time.Minute) // for memberlist's timers
	})
	return f
}

func fleetAddr(host int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(host >> 8), byte(host)}), 2032)
}

// listOf returns the list of the first n hosts.
func listOf(n int) (list []SeedPeer) {
	for i := range n {
		list = append(list, SeedPeer{Name: fmt.Sprint("peer-", i), Addr: fleetAddr(i).String()})
	}
	return list
}

// add returns a node at the next address. It is not started.
func (f *fleet) add(name string) *fleetNode {
	g, err := New(Config{Timing: f.timing})
	if err != nil {
		f.t.Fatal(err)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	n := &fleetNode{Gossip: g, fleet: f}
	n.id = Greeting{Name: name, Addr: fleetAddr(f.hosts), Incarnation: NewIncarnation(time.Now(), uint64(f.hosts))}
	f.nodes[n.id.Addr] = n
	f.hosts++
	return n
}

// start starts nodes with these names at once. Those that are not in the list are observers.
func (f *fleet) start(list []SeedPeer, names ...string) (nodes []*fleetNode) {
	for _, name := range names {
		nodes = append(nodes, f.add(name))
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	for _, n := range nodes {
		wg.Go(func() {
			listed := slices.ContainsFunc(list, func(p SeedPeer) bool { return p.Name == n.id.Name })
			n.SetSeedPeers(list)
			self := Self{Cluster: "fleet", Key: f.key, Name: n.id.Name, Incarnation: n.id.Incarnation, Observer: !listed}
			if err := n.Start(f.t.Context(), n, self); err != nil {
				f.t.Errorf("starting %s: %v", n.id.Name, err)
			}
		})
	}
	return nodes
}

// numbered returns n names with this prefix.
func numbered(prefix string, n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint(prefix, "-", i))
	}
	return names
}

func (f *fleet) running() (nodes []*fleetNode) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, n := range f.nodes {
		nodes = append(nodes, n)
	}
	return nodes
}

func (f *fleet) at(addr netip.AddrPort) *fleetNode {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.nodes[addr]
}

// disagreement describes a node whose members are not exactly the running nodes, or returns "".
func (f *fleet) disagreement() string {
	nodes := f.running()
	for _, n := range nodes {
		members := n.Members()
		if len(members) != len(nodes) {
			return fmt.Sprintf("%s has %d members, want %d", n.id.Name, len(members), len(nodes))
		}
		for _, m := range members {
			if other := f.at(m.Addr); other == nil || other.id.Incarnation != m.Incarnation || m.Status != StatusAlive {
				return fmt.Sprintf("%s has %+v", n.id.Name, m)
			}
		}
	}
	return ""
}

// awaitAgreement waits until each node lists the running nodes as alive, and no others.
//
// Gossip usually takes seconds, but it picks its receivers at random. A node that it misses needs a
// regular exchange with a node that it has not missed, so the limit allows for several of them.
func (f *fleet) awaitAgreement() {
	f.t.Helper()
	limit := 10 * syncInterval(len(f.running()))
	for start := time.Now(); f.disagreement() != ""; time.Sleep(250 * time.Millisecond) {
		if time.Since(start) > limit {
			f.t.Fatalf("after %v: %s", limit, f.disagreement())
		}
	}
}

// checkAgreement is awaitAgreement without the wait.
func (f *fleet) checkAgreement() {
	f.t.Helper()
	if text := f.disagreement(); text != "" {
		f.t.Fatal(text)
	}
}

func (n *fleetNode) kill() {
	n.fleet.mu.Lock()
	delete(n.fleet.nodes, n.id.Addr)
	n.fleet.mu.Unlock()
	n.Close()
}

// leaveAll lets the nodes leave at once.
func (f *fleet) leaveAll(nodes []*fleetNode) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, n := range nodes {
		wg.Go(func() {
			if err := n.Leave(f.t.Context()); err != nil {
				f.t.Errorf("Leave of %s: %v", n.id.Name, err)
			}
			n.kill()
		})
	}
}

func (n *fleetNode) Addr() netip.AddrPort { return *cmp.Or(n.moved.Load(), &n.id.Addr) }

func (n *fleetNode) WritePacket(b []byte, to netip.AddrPort) error {
	n.fleet.packets.Add(1)
	n.fleet.bytes.Add(int64(len(b)))
	if other := n.fleet.at(to); other != nil && !n.cut.Load() && !other.cut.Load() && !other.deaf.Load() {
		other.HandlePacket(slices.Clone(b), n.id.Addr, time.Now().Add(time.Millisecond))
	}
	return nil
}

// connect does what the handshake of the control port does.
func (n *fleetNode) connect(ctx context.Context, name, addr string) (*fleetNode, error) {
	n.fleet.dials.Add(1)
	if errno := syscall.Errno(n.lacks.Load()); errno != 0 {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: errno}
	}
	time.Sleep(2 * time.Millisecond)

	other := n.fleet.at(netip.MustParseAddrPort(addr))
	switch {
	case n.cut.Load() || other != nil && other.cut.Load():
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		<-ctx.Done()
		return nil, ctx.Err()
	case other == nil || other.id.Name != name:
		return nil, syscall.ECONNREFUSED
	}
	return other, other.Admit(ctx, n.id)
}

func (n *fleetNode) Probe(ctx context.Context, name, addr string) (Greeting, error) {
	other, err := n.connect(ctx, name, addr)
	if err != nil {
		return Greeting{}, err
	}
	return Greeting{Name: name, Incarnation: other.id.Incarnation, Addr: other.Addr()}, nil
}

func (n *fleetNode) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	other, err := n.connect(ctx, name, addr)
	if err != nil {
		return nil, err
	}

	near, far := net.Pipe()
	other.HandleStream(countedConn{far, n.fleet})
	return countedConn{near, n.fleet}, nil
}

type countedConn struct {
	net.Conn
	fleet *fleet
}

func (c countedConn) Write(b []byte) (int, error) {
	c.fleet.bytes.Add(int64(len(b)))
	return c.Conn.Write(b)
}
