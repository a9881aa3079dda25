package endpoint

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
)

// While its name does not resolve to an address of its machine, a node repeats the lookup: often at
// first, when caches may still have the address of its last run, and then rarely, because it is
// probably behind NAT.
const (
	staleTime  = 2 * time.Minute
	stalePause = time.Second
	natPause   = 15 * time.Second
)

// FollowName calls moved whenever this node's host name resolves to another address than the one that
// it advertises. It returns when the name stands for an address of this machine, or ctx ends; at
// once if the node is dialled by IP address.
func (e *Endpoint) FollowName(ctx context.Context, moved func(netip.Addr)) {
	if !e.provisional {
		return
	}

	current, began := e.Advertise, time.Now()
	for pause := stalePause; wakeup.Sleep(ctx, pause); {
		if time.Since(began) > staleTime {
			pause = natPause
		}

		ips, err := e.lookUp(ctx)
		if err != nil || len(ips) == 0 {
			continue
		}

		// Records that come in another order are no change.
		next := e.choose(ips)
		if next != current && (e.isOwn(next) || !slices.Contains(ips, current)) {
			current = next
			moved(next)
		}
		if e.isOwn(current) {
			return
		}
	}
}

// lookUp resolves this node's host name, in three seconds at most.
func (e *Endpoint) lookUp(ctx context.Context) ([]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()

	records, err := e.cfg.Network.Resolve(ctx, e.Self.Host())
	var ips []netip.Addr
	for _, ip := range records {
		ips = append(ips, ip.Unmap())
	}
	return ips, err
}

// choose returns the address to advertise: one of this machine if there is one, and IPv4 first, so
// that all nodes choose the same.
func (e *Endpoint) choose(ips []netip.Addr) netip.Addr {
	for _, good := range []func(netip.Addr) bool{
		func(ip netip.Addr) bool { return ip.Is4() && e.isOwn(ip) },
		netip.Addr.Is4,
		e.isOwn,
	} {
		if i := slices.IndexFunc(ips, good); i >= 0 {
			return ips[i]
		}
	}
	return ips[0]
}

func (e *Endpoint) isOwn(ip netip.Addr) bool {
	return ip.IsLoopback() || slices.Contains(e.cfg.Host.Addresses, ip)
}

// IsDoubtful reports whether other nodes may be unable to reach this one although they know its
// address: it has chosen that by itself, or the address is not one of this machine's.
func (e *Endpoint) IsDoubtful() bool {
	return e.cfg.Advertise != "" || !e.Advertise.IsLoopback() && (e.cfg.OwnsEntry || !e.isOwn(e.Advertise))
}
