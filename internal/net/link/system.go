package link

import (
	"context"
	"net"
	"net/netip"

	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/lookup"
)

// System is the operating system's network. Its zero value is ready to use.
type System struct{}

// Listen opens a TCP listener.
func (System) Listen(ctx context.Context, address string) (net.Listener, error) {
	l, err := retry.Listen(ctx, func() (net.Listener, error) {
		return (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	})
	if err != nil {
		return nil, err
	}
	return listener{l}, nil
}

// listener accepts connections as sockets.
type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newSocket(c), nil
}

// ListenPacket opens a UDP socket.
func (System) ListenPacket(ctx context.Context, address string) (net.PacketConn, error) {
	return retry.Listen(ctx, func() (net.PacketConn, error) {
		return (&net.ListenConfig{}).ListenPacket(ctx, "udp", address)
	})
}

// Dial opens a TCP connection, resolving names.
func (System) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Control: tune}).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return newSocket(c), nil
}

// Resolve returns the addresses of a host name or IP literal.
func (System) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	return lookup.System(ctx, host)
}
