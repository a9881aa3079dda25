package zmtp

import (
	"net/netip"
	"strings"
	"sync"

	"github.com/kith-go/kith/internal/net/connlimit"
	"github.com/kith-go/kith/transport"
)

// reservations exempts the addresses of the current peers from the limit on all connections, so that
// unknown clients cannot lock out a peer that this node never dials.
type reservations struct {
	mu    sync.Mutex
	hosts map[netip.Addr]bool
}

// update reserves the IP addresses in the endpoints of peers, and releases the addresses of former
// peers.
func (r *reservations) update(limit *connlimit.Limiter, peers []transport.Address) {
	hosts := make(map[netip.Addr]bool, len(peers))
	for _, p := range peers {
		if host := connlimit.Host(strings.TrimPrefix(p.Endpoint, "tcp://")); host.IsValid() {
			hosts[host] = true
		}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for host := range r.hosts {
		if !hosts[host] {
			limit.Release(host)
		}
	}
	for host := range hosts {
		if !r.hosts[host] {
			limit.Reserve(host)
		}
	}
	r.hosts = hosts
}
