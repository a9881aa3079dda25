package api_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// plainNetwork wraps package net as a user would, with a resolver of its own. Its connections have
// the methods of net.Conn only.
type plainNetwork struct{ dialled *sync.Map }

type plainConn struct{ net.Conn }

type plainListener struct{ net.Listener }

func (l plainListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, fmt.Errorf("accept: %v", err) // does not match net.ErrClosed
	}
	return plainConn{conn}, nil
}

func (plainNetwork) Listen(_ context.Context, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	return plainListener{l}, err
}

func (plainNetwork) ListenPacket(_ context.Context, address string) (net.PacketConn, error) {
	return net.ListenPacket("udp", address)
}

func (n plainNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	_, port, _ := net.SplitHostPort(address)
	n.dialled.Store(port, true)

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:"+port)
	return plainConn{conn}, err
}

func (plainNetwork) Resolve(context.Context, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
}

// echoBetween sends a large request from one node to another and checks the reply.
func echoBetween(t *testing.T, from, to *kith.Node) {
	t.Helper()
	to.Handle("echo", func(_ context.Context, m transport.Message) (transport.Message, error) {
		return transport.Message{Body: m.Body}, nil
	})

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := from.Peer(to.Name()).Await(ctx); err != nil {
		t.Fatal(err)
	}

	body := make([]byte, 300<<10)
	if reply, err := from.Request(ctx, to.Name(), "echo", body); err != nil || len(reply.Body) != len(body) {
		t.Fatalf("the reply has %d bytes, want %d: %v", len(reply.Body), len(body), err)
	}
}

func TestMessagesOverPlainNetwork(t *testing.T) {
	sim.IsolatedEnv(t)
	key, network := kith.NewKey(), plainNetwork{new(sync.Map)}
	list := &peers.Peers{Peers: []*peers.Peer{
		{PID: 1, Name: "alpha", Domain: "alpha.invalid", Port: ports.Reserve(t)},
		{PID: 2, Name: "bravo", Domain: "bravo.invalid", Port: ports.Reserve(t)},
	}}
	start := func(name string) *kith.Node {
		return sim.StartNode(t, kith.Config{Name: name, Peers: list, Key: key, Dir: t.TempDir(), Network: network})
	}

	echoBetween(t, start("alpha"), start("bravo"))

	if _, ok := network.dialled.Load(fmt.Sprint(list.Peers[1].Port)); !ok {
		t.Error("the connection for messages has bypassed Config.Network")
	}
}

func TestMessagesOverMemnet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, key := memnet.New(1), kith.NewKey()
		t.Cleanup(func() { network.Close() })
		list := &peers.Peers{Peers: []*peers.Peer{
			{PID: 1, Name: "alpha", IPAddr: "10.0.0.1", Port: 7000},
			{PID: 2, Name: "bravo", IPAddr: "10.0.0.2", Port: 7000},
		}}

		// Without a name, each node finds its entry by the address of its network.
		var nodes []*kith.Node
		for _, p := range list.Peers {
			host := network.Host(netip.MustParseAddr(p.IPAddr))
			nodes = append(nodes, sim.StartNode(t, kith.Config{Peers: list, Key: key, Dir: t.TempDir(), Network: host}))
		}

		echoBetween(t, nodes[0], nodes[1])
	})
}

// A wrapper around the network of a virtual node leaves the rest of its machine as it is.
func TestWrappedVirtualNetwork(t *testing.T) {
	wrap := func(name string, cfg *kith.Config) {
		if name == "alpha" {
			cfg.Network = struct{ kith.Network }{cfg.Network}
		}
	}

	kithtest.Virtual(t, 2, kithtest.Options{Configure: wrap}, func(t *testing.T, c *kithtest.Cluster) {
		echoBetween(t, c.Node("alpha"), c.Node("bravo"))
	})
}
