package link

import (
	"context"
	"net"
	"net/netip"

	"github.com/kith-go/kith/internal/net/lookup"
)

// Resolving is a Network on which host names pass through a [lookup.Resolver]. So an attempt that
// has less time than DNS takes succeeds when it is retried.
type Resolving struct {
	Network
	names lookup.Resolver
}

// NewResolving wraps a network. The caller must close the result.
func NewResolving(network Network) *Resolving {
	return &Resolving{Network: network, names: lookup.Resolver{Lookup: network.Resolve}}
}

// Dial implements [Network].
func (r *Resolving) Dial(ctx context.Context, address string) (net.Conn, error) {
	return r.names.Dial(ctx, address, r.Network.Dial)
}

// Resolve implements [Network].
func (r *Resolving) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	return r.names.Resolve(ctx, host)
}

// Close ends the lookups, and waits for them. It closes no socket.
func (r *Resolving) Close() { r.names.Close() }
