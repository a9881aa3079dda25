package endpoint

import (
	"context"
	"math/bits"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/peers"
)

// maxTries limits the names of peers that are resolved at a start.
const maxTries = 8

// resolve sets Advertise to the IP address that other nodes are likely to dial. In some networks a name
// resolves only once its node runs. In that case resolve uses one of this machine's addresses.
func (e *Endpoint) resolve(ctx context.Context, list *peers.Peers) error {
	if e.Advertise = e.cfg.advertised(); e.Advertise.IsValid() {
		return nil
	}

	ips, err := e.lookUp(ctx, e.Self.Host())
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if len(ips) > 0 {
		e.record = e.choose(ips)
	}

	switch _, notIP := netip.ParseAddr(e.Self.Host()); {
	case len(ips) == 0:
		e.Advertise, e.provisional = likelyAddress(e.cfg.Host.Addresses), !e.Self.IsLoopback()
		e.cfg.Log.Info("this node's own name does not resolve yet", "host", e.Self.Host(), "addr", e.Advertise, "error", err)
	case e.record.IsLoopback() && !e.Self.IsLoopback():
		e.Advertise = e.outwardAddress(ctx, list, e.record)
	default:
		e.Advertise, e.provisional = e.record, notIP != nil && !e.IsOwn(e.record)
	}

	e.recallOwn(slices.DeleteFunc(ips, func(ip netip.Addr) bool { return !e.IsOwn(ip) }))
	return nil
}

// changedRecord returns the new address of the node's name if the name no longer resolves to the
// address that it had at the start. Otherwise it returns zero.
func (e *Endpoint) changedRecord(ctx context.Context) netip.Addr {
	ips, _ := e.lookUp(ctx, e.Self.Host())
	if ips = slices.DeleteFunc(ips, netip.Addr.IsLoopback); len(ips) == 0 || slices.Contains(ips, e.record) {
		return netip.Addr{}
	}

	slices.SortFunc(ips, netip.Addr.Compare) // records that come in another order are no change
	return e.choose(ips)
}

// WarnIfUnresolved logs a warning if this node's name still has no address after a while. It blocks until
// then, or until ctx ends.
func (e *Endpoint) WarnIfUnresolved(ctx context.Context) {
	if e.record.IsValid() || !e.provisional || !wakeup.Sleep(ctx, bootstrap.WarnAfter) {
		return
	}
	if ips, err := e.lookUp(ctx, e.Self.Host()); len(ips) == 0 && ctx.Err() == nil {
		e.cfg.Log.Warn("this node's own name does not resolve: advertising an address of this machine; set ip_address in the peers file if it is the wrong one",
			"host", e.Self.Host(), "addr", e.Advertised().Control.Addr(), "error", err)
	}
}

// outwardAddress returns the address to advertise for a node whose host name resolves to loopback, as
// in Debian's /etc/hosts. That is the address of this machine that is closest to the other peers. If
// all of them are on loopback too, it returns loopback. It waits for DNS, three seconds at most.
func (e *Endpoint) outwardAddress(ctx context.Context, list *peers.Peers, loopback netip.Addr) netip.Addr {
	others := slices.DeleteFunc(list.Sorted(), func(p *peers.Peer) bool { return p.Name == e.Self.Name })
	addrs := make([]netip.Addr, min(len(others), maxTries))

	var lookups sync.WaitGroup
	for i := range addrs {
		lookups.Go(func() {
			if ips, _ := e.lookUp(ctx, others[i].Host()); len(ips) > 0 {
				addrs[i] = e.choose(ips)
			}
		})
	}
	lookups.Wait()

	likely := likelyAddress(e.cfg.Host.Addresses)
	if i := slices.IndexFunc(addrs, netip.Addr.IsGlobalUnicast); i >= 0 {
		return closestAddress(e.cfg.Host.Addresses, addrs[i], likely)
	}
	if len(addrs) == 0 || slices.Contains(addrs, netip.Addr{}) {
		return likely
	}
	return loopback
}

// likelyAddress returns the address that other machines are most likely to reach.
func likelyAddress(addresses []netip.Addr) netip.Addr {
	for _, good := range []func(netip.Addr) bool{
		func(ip netip.Addr) bool { return ip.Is4() && ip.IsGlobalUnicast() },
		netip.Addr.IsGlobalUnicast,
	} {
		if i := slices.IndexFunc(addresses, good); i >= 0 {
			return addresses[i]
		}
	}
	return netip.AddrFrom4([4]byte{127, 0, 0, 1})
}

// closestAddress returns the routable address that has the longest prefix in common with like. It
// returns fallback if no routable address has the same IP family as like.
func closestAddress(addresses []netip.Addr, like, fallback netip.Addr) netip.Addr {
	best, longest := fallback, -1
	for _, ip := range addresses {
		if n := commonBits(ip, like); ip.IsGlobalUnicast() && ip.Is4() == like.Is4() && n > longest {
			best, longest = ip, n
		}
	}
	return best
}

func commonBits(a, b netip.Addr) (n int) {
	x, y := a.As16(), b.As16()
	for i := range x {
		if n += bits.LeadingZeros8(x[i] ^ y[i]); x[i] != y[i] {
			break
		}
	}
	return n
}

// lookUp resolves a host name, in three seconds at most.
func (e *Endpoint) lookUp(ctx context.Context, host string) ([]netip.Addr, error) {
	ctx, cancel := late.From(ctx).WithTimeout(ctx, 3*time.Second, late.RoundTrip)
	defer cancel()

	records, err := e.cfg.Network.Resolve(ctx, host)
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
		func(ip netip.Addr) bool { return ip == e.cfg.Bind },
		func(ip netip.Addr) bool { return ip.Is4() && e.IsOwn(ip) && !ip.IsLoopback() },
		func(ip netip.Addr) bool { return ip.Is4() && e.IsOwn(ip) },
		netip.Addr.Is4,
		e.IsOwn,
	} {
		if i := slices.IndexFunc(ips, good); i >= 0 {
			return ips[i]
		}
	}
	return ips[0]
}

// IsOwn reports whether ip is an address of this machine.
func (e *Endpoint) IsOwn(ip netip.Addr) bool {
	return ip.IsLoopback() || slices.Contains(e.cfg.Host.Addresses, ip)
}

// IsDoubtful reports whether other nodes may be unable to reach this node although they know its
// address. That is possible if the node has chosen the address itself, or if the address is not one of
// this machine's.
func (e *Endpoint) IsDoubtful() bool {
	return e.cfg.Advertise != "" || e.record.IsValid() && e.record != e.Advertise && !e.listedIP().IsValid() ||
		!e.Advertise.IsLoopback() && (e.cfg.OwnsEntry || !e.IsOwn(e.Advertise))
}
