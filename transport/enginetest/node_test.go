package enginetest

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

// constructor creates an engine.
type constructor func(zmtp.Config) transport.Engine

// engineNode is a started engine that records what it reports.
type engineNode struct {
	transport.Engine
	Self transport.Identity
	// Handle, if not nil, gets the packets that arrive. Set it before the first connection.
	Handle func(c *engineConn, head, body []byte)

	t       *testing.T
	mu      sync.Mutex
	changed *sync.Cond
	conns   []*engineConn    // guarded by mu
	failed  map[string]error // the last errors of dialing, by peer; guarded by mu
}

// engineConn is a connection of an engineNode.
type engineConn struct {
	transport.Conn
	Remote transport.Remote

	node    *engineNode
	packets []string // heads and bodies; guarded by node.mu
	ended   error    // guarded by node.mu
}

// option changes how a node is started.
type option func(*zmtp.Config, *transport.Setup)

// withKey gives a node a cluster key.
func withKey(key clusterkey.Key) option {
	return func(c *zmtp.Config, _ *transport.Setup) { c.Key = key }
}

// listenAt makes a node listen at an endpoint.
func listenAt(endpoint string) option {
	return func(c *zmtp.Config, _ *transport.Setup) { c.Endpoint = endpoint }
}

// Start starts a node on loopback. It is closed when the test ends.
func (newEngine constructor) Start(t *testing.T, name string, incarnation uint64, options ...option) *engineNode {
	t.Helper()
	n, err := newEngine.TryStart(t, name, incarnation, options...)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TryStart is Start for nodes that may not start.
func (newEngine constructor) TryStart(t *testing.T, name string, incarnation uint64, options ...option) (*engineNode, error) {
	n := &engineNode{t: t, Self: transport.Identity{Name: name, Incarnation: incarnation}, failed: map[string]error{}}
	n.changed = sync.NewCond(&n.mu)
	cfg := zmtp.Config{Endpoint: "tcp://127.0.0.1:*"}
	setup := transport.Setup{
		Self: n.Self, MaxPacket: 4 << 20, MaxBacklog: 8 << 20,
		Log: slog.New(slog.DiscardHandler), OnOpen: n.opened, OnDialError: n.dialFailed,
	}
	for _, o := range options {
		o(&cfg, &setup)
	}
	n.Engine = newEngine(cfg)
	if err := n.Engine.Start(setup); err != nil {
		return nil, err
	}
	t.Cleanup(n.Stop)
	return n, nil
}

// Stop closes the engine.
func (n *engineNode) Stop() {
	if err := n.Close(); err != nil {
		n.t.Errorf("closing %s: %v", n.Self.Name, err)
	}
}

// Endpoint returns where the node listens.
func (n *engineNode) Endpoint() string { return n.Engine.(interface{ Endpoint() string }).Endpoint() }

// Address returns the node as the others list it.
func (n *engineNode) Address() transport.Address {
	return transport.Address{Name: n.Self.Name, Endpoint: n.Endpoint()}
}

// connect makes all nodes each other's peers.
func connect(nodes ...*engineNode) {
	for _, n := range nodes {
		var peers []transport.Address
		for _, other := range nodes {
			if other != n {
				peers = append(peers, other.Address())
			}
		}
		n.SetPeers(peers)
	}
}

func (n *engineNode) opened(c transport.Conn, r transport.Remote) transport.Receiver {
	conn := &engineConn{node: n, Conn: c, Remote: r}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.conns = append(n.conns, conn)
	n.changed.Broadcast()
	return conn
}

func (n *engineNode) dialFailed(peer string, cause error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.failed[peer] = cause
	n.changed.Broadcast()
}

// Receive implements transport.Receiver.
func (c *engineConn) Receive(head, body []byte) {
	if h := c.node.Handle; h != nil {
		h(c, head, body)
		return
	}
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	c.packets = append(c.packets, string(head)+"|"+string(body))
	c.node.changed.Broadcast()
}

// Closed implements transport.Receiver.
func (c *engineConn) Closed(cause error) {
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	if c.ended != nil {
		c.node.t.Errorf("%s: a connection was closed twice", c.node.Self.Name)
	}
	c.ended = cause
	c.node.changed.Broadcast()
}

// await waits until ok, which is called with the node's mutex held.
func (n *engineNode) await(what string, ok func() bool) {
	n.t.Helper()
	late := false
	timer := time.AfterFunc(20*time.Second, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		late = true
		n.changed.Broadcast()
	})
	defer timer.Stop()
	n.mu.Lock()
	for !ok() && !late {
		n.changed.Wait()
	}
	failed := fmt.Sprint(n.failed)
	n.mu.Unlock()
	if late {
		n.t.Fatalf("%s: timed out waiting for %s; dial errors: %s", n.Self.Name, what, failed)
	}
}

// Open waits for an open connection that matches.
func (n *engineNode) Open(what string, match func(transport.Remote) bool) (found *engineConn) {
	n.t.Helper()
	n.await(what, func() bool {
		i := slices.IndexFunc(n.conns, func(c *engineConn) bool { return c.ended == nil && match(c.Remote) })
		if i >= 0 {
			found = n.conns[i]
		}
		return i >= 0
	})
	return found
}

// To waits for the connection that this node dialed to another one.
func (n *engineNode) To(other *engineNode) *engineConn {
	n.t.Helper()
	return n.Open("its connection to "+other.Self.Name, func(r transport.Remote) bool { return r.Dialed && r.Identity == other.Self })
}

// From waits for the connection that another node dialed.
func (n *engineNode) From(other *engineNode) *engineConn {
	n.t.Helper()
	return n.Open("the connection from "+other.Self.Name, func(r transport.Remote) bool { return !r.Dialed && r.Identity == other.Self })
}

// DialError waits for an error of dialing a peer.
func (n *engineNode) DialError(peer string, match func(error) bool) (err error) {
	n.t.Helper()
	n.await("an error of dialing "+peer, func() bool { err = n.failed[peer]; return err != nil && match(err) })
	return err
}

// End waits for the end of the connection, and returns why it ended.
func (c *engineConn) End() (cause error) {
	c.node.t.Helper()
	c.node.await("the end of a connection", func() bool { cause = c.ended; return cause != nil })
	return cause
}

// Expect waits for a packet.
func (c *engineConn) Expect(head, body string) {
	c.node.t.Helper()
	c.node.await(fmt.Sprintf("%.40q", head+"|"+body), func() bool { return slices.Contains(c.packets, head+"|"+body) })
}

// Packets returns what has arrived, as "head|body".
func (c *engineConn) Packets() []string {
	c.node.mu.Lock()
	defer c.node.mu.Unlock()
	return slices.Clone(c.packets)
}

// Put sends a packet.
func (c *engineConn) Put(head, body string) {
	c.node.t.Helper()
	if err := c.Send(transport.Packet{Head: []byte(head), Body: []byte(body)}); err != nil {
		c.node.t.Fatalf("%s: sending: %v", c.node.Self.Name, err)
	}
}
