package messaging

import (
	"context"
	"net/netip"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
)

// Resolver returns the function with which an engine finds the host of a listed peer. Like
// connections to the control port, the function also works when DNS is down or stale.
func Resolver(control *link.Link, list *peerlist.List) func(context.Context, string) ([]netip.Addr, error) {
	return func(ctx context.Context, host string) ([]netip.Addr, error) {
		var names []string
		for _, p := range list.Get().Peers {
			if p.Host() == host {
				names = append(names, p.Name)
			}
		}
		return control.Resolve(ctx, host, names)
	}
}
