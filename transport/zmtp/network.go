package zmtp

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/lookup"
)

// Network opens the sockets of an engine; every kith.Network implements it. It must be safe for
// concurrent use, and its listeners and connections must keep the contracts of package net,
// including deadlines.
type Network interface {
	// Listen opens a TCP listener on "ip:port" or, on all addresses, ":port". Port 0 selects a
	// free one.
	Listen(ctx context.Context, address string) (net.Listener, error)
	// Dial opens a TCP connection to "ip:port". It returns when ctx ends, at the latest.
	Dial(ctx context.Context, address string) (net.Conn, error)
	// Resolve returns the addresses of a host name.
	Resolve(ctx context.Context, host string) ([]netip.Addr, error)
}

// system is the network of the operating system.
type system struct{}

// keepAlive detects clients whose host is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 15 * time.Second, Interval: 5 * time.Second, Count: 3}

func (system) Listen(ctx context.Context, address string) (net.Listener, error) {
	return retry.Listen(ctx, func() (net.Listener, error) {
		return (&net.ListenConfig{KeepAliveConfig: keepAlive}).Listen(ctx, "tcp", address)
	})
}

func (system) Dial(ctx context.Context, address string) (net.Conn, error) {
	return (&net.Dialer{KeepAliveConfig: keepAlive}).DialContext(ctx, "tcp", address)
}

func (system) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	return lookup.System(ctx, host)
}
