package programs

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/kith-go/kith/client"
	"github.com/kith-go/kith/httpapi"
)

// A program's dialer makes a request of its own, with the context that it was given. A wait for a
// change must not delay the next dial.
func TestClientDialerAsksRegistry(t *testing.T) {
	run(t, func(p *program) {
		ctx := p.t.Context()
		revision, err := p.Node("alpha").KV().Set(ctx, "config", []byte("1"))
		p.must(err)

		registry := p.remoteClient("charlie", func(context.Context) error { return nil })
		c := p.remoteClient("bravo", func(ctx context.Context) error {
			_, err := registry.Get(ctx, "config")
			return err
		})

		changed := make(chan error, 1)
		go func() {
			_, err := c.WaitChange(ctx, "config", revision)
			changed <- err
		}()
		time.Sleep(time.Second)

		p.burst(1, 80*time.Millisecond, func(ctx context.Context, _ int) error {
			_, err := c.Set(ctx, "config", []byte("2"), client.WriteOptions{})
			return err
		})
		_, err = p.Node("alpha").KV().Set(ctx, "config", []byte("3")) // ends the wait in any case
		p.must(err)
		p.check(<-changed)
	})
}

// remoteClient returns a client of a node's HTTP API. Unlike program.client, it uses the virtual
// network, so a canceled request gets no reply, streams work, and requests count as bytes sent.
func (p *program) remoteClient(name string, beforeDial func(context.Context) error) *client.Client {
	const token = "the-token-of-all-programs"
	agent := p.Network().Host(p.Node(name).Status().ControlAddr.Addr())
	address := netip.AddrPortFrom(agent.Addr(), 8080).String()
	listener, err := agent.Listen(p.t.Context(), address)
	p.must(err)

	handler := httpapi.New(p.Node(name), httpapi.Options{Token: token})
	served := make(chan error, 1)
	go func() { served <- httpapi.Serve(p.t.Context(), listener, handler) }()
	p.t.Cleanup(func() { p.must(<-served) })

	host := p.Network().Host(netip.MustParseAddr("192.0.2.1"))
	transport := &http.Transport{
		MaxIdleConnsPerHost: 256, // as in package client
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			if err := beforeDial(ctx); err != nil {
				return nil, err
			}
			return host.Dial(ctx, address)
		},
	}
	p.t.Cleanup(transport.CloseIdleConnections)

	c, err := client.New(address, token, client.WithTransport(transport))
	p.must(err)
	return c
}
