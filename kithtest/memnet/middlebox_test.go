package memnet_test

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/kithtest/memnet"
)

// The end of a connection tells a FIN from a reset. Each case also refuses new connections.
func TestFINOrReset(t *testing.T) {
	server := netip.MustParseAddrPort("10.0.0.2:7000")
	for _, tc := range []struct {
		name       string
		proxy      bool
		fault      func(n *memnet.Network, client net.Conn)
		fin, reset bool
	}{
		{name: "kill", fin: true, reset: true, fault: func(n *memnet.Network, _ net.Conn) { n.Host(server.Addr()).Kill() }},
		{name: "kill with unread bytes", reset: true, fault: func(n *memnet.Network, client net.Conn) {
			io.WriteString(client, "unread")
			n.Host(server.Addr()).Kill()
		}},
		{name: "firewall", reset: true, fault: func(n *memnet.Network, client net.Conn) {
			n.Reject(server.Addr())
			if _, err := io.WriteString(client, "rejected"); err != nil {
				panic("the firewall has reset an idle connection")
			}
		}},
		{name: "proxy", proxy: true, fin: true, fault: func(n *memnet.Network, _ net.Conn) { n.KillProxy(server) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := memnet.New(1)
				defer n.Close()
				if tc.proxy {
					n.Proxy(server)
				}

				from := n.Host(netip.MustParseAddr("10.0.0.1"))
				l, err := n.Host(server.Addr()).Listen(t.Context(), server.String())
				if err != nil {
					t.Fatal(err)
				}
				client, err := from.Dial(t.Context(), server.String())
				if err != nil {
					t.Fatal(err)
				}
				accepted, err := l.Accept()
				if err != nil {
					t.Fatal(err)
				}
				if near, far := client.LocalAddr().String(), accepted.RemoteAddr().String(); (near != far) != tc.proxy {
					t.Errorf("the client is at %s, and the server sees %s", near, far)
				}

				tc.fault(n, client)
				synctest.Wait()
				if _, err := client.Read(make([]byte, 1)); errors.Is(err, io.EOF) != tc.fin || errors.Is(err, syscall.ECONNRESET) != tc.reset {
					t.Errorf("Read: %v", err)
				}
				if _, err := from.Dial(t.Context(), server.String()); !errors.Is(err, syscall.ECONNREFUSED) {
					t.Errorf("Dial: %v", err)
				}

				n.Heal()
				if _, err := accepted.Read(make([]byte, 1)); err == nil {
					t.Error("the server's end is still open")
				}
			})
		})
	}
}
