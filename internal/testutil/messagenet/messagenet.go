// Package messagenet runs kith's ZeroMQ engine over a network in memory, for tests of messengers that
// need no node. It works in real and in virtual time.
package messagenet

import (
	"net/netip"
	"sync"
	"testing"

	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/transport"
	"github.com/kith-go/kith/transport/zmtp"
)

const port = "7318"

// Network has a host for each node's name. It implements transporttest.World with all its faults, and
// is safe for concurrent use.
type Network struct {
	*memnet.Network

	mu    sync.Mutex // guards the fields below
	addrs map[string]netip.Addr
	last  netip.Addr
}

// New returns a network without delays, which is closed when the test ends.
func New(tb testing.TB) *Network {
	n := &Network{Network: memnet.New(1), addrs: make(map[string]netip.Addr), last: netip.AddrFrom4([4]byte{10, 0, 0, 0})}
	tb.Cleanup(func() { n.Close() })
	return n
}

// Engine returns an engine that will listen at the node's address.
func (n *Network) Engine(name string) transport.Engine {
	return zmtp.New(zmtp.Config{Endpoint: "tcp://*:" + port, Network: n.hostOf(name)})
}

// Address returns where the node listens.
func (n *Network) Address(name string) transport.Address {
	return transport.Address{Name: name, Endpoint: "tcp://" + n.hostOf(name).Addr().String() + ":" + port}
}

// Kill ends the node's process.
func (n *Network) Kill(name string) { n.hostOf(name).Kill() }

// Stop pauses the node's process.
func (n *Network) Stop(name string) { n.hostOf(name).Pause() }

// Continue ends a Stop.
func (n *Network) Continue(name string) { n.hostOf(name).Resume() }

// Break resets all connections of the node a, and so those to b.
func (n *Network) Break(a, b string) { n.hostOf(a).ResetConnections() }

// Move gives the node another address, for its next engine.
func (n *Network) Move(name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.addrs, name)
}

func (n *Network) hostOf(name string) *memnet.Host {
	n.mu.Lock()
	addr, known := n.addrs[name]
	if !known {
		n.last = n.last.Next()
		addr, n.addrs[name] = n.last, n.last
	}
	n.mu.Unlock()

	return n.Host(addr)
}
