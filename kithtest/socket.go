package kithtest

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/transport/zmtp"
)

// ClientAddr returns the address of the machine from which [Cluster.Socket] connects to virtual
// nodes. Pass it to the methods of [Cluster.Network] to give clients a poor link. Partition does not
// separate this machine from any node.
func ClientAddr() netip.Addr { return netip.AddrFrom4([4]byte{10, 255, 255, 254}) }

// Socket connects a plain ZeroMQ socket to the message port of the node called name, as a program in
// another language does. It uses the keys of the client called client, which the node must have in
// kith.Config.Messages.Clients.
//
// Socket blocks until the node has admitted or refused the client, or ctx ends. The socket is closed
// when the test ends.
func (c *Cluster) Socket(ctx context.Context, name string, kind zmtp.SocketType, client string) (*zmtp.Socket, error) {
	c.t.Helper()
	key, err := clusterkey.Parse(c.key)
	if err != nil {
		return nil, fmt.Errorf("kithtest: %w", err)
	}

	var conn net.Conn
	if address := c.messageAddr(name).String(); c.network != nil {
		conn, err = c.network.Host(ClientAddr()).Dial(ctx, address)
	} else {
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if err != nil {
		return nil, fmt.Errorf("kithtest: connect to %s: %w", name, err)
	}

	c.t.Cleanup(func() { conn.Close() })
	return zmtp.NewSocket(ctx, conn, zmtp.SocketConfig{Type: kind, ServerKey: key.CurveServer().Public, Keys: key.CurveClient(client)})
}

// messageAddr returns where the node called name receives messages, or will receive them after a
// restart.
func (c *Cluster) messageAddr(name string) netip.AddrPort {
	c.t.Helper()
	port := uint16(virtualPort)
	if node := c.node(name); node != nil {
		port = node.Self().Port
	} else if p, err := c.Peers().Get(name); err == nil {
		port = p.Port
	}
	return netip.AddrPortFrom(c.Addr(name), port)
}
