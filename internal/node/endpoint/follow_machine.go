package endpoint

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/peers"
)

const (
	// machinePause is the time between two looks at the addresses of the machine.
	machinePause = 5 * time.Second
	// firstPause replaces it at the start if the address is a guess, and doubles each time.
	firstPause = 250 * time.Millisecond
	// maxTries limits the addresses that are tried, and the names that are resolved, in one round.
	maxTries = 8
)

// outwardAddress returns the address to advertise for a node whose host name resolves to loopback,
// as Debian's /etc/hosts has it: the address of this machine that is closest to the other peers.
// If they are all on loopback too, it returns that. It waits for DNS, three seconds at most.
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

// FollowMachine calls moved whenever this node should advertise another address than current: its
// machine no longer has that one, or it was a guess, and members reach another. If they reach none,
// it calls unreachable in each round. ask is as for FollowName.
//
// On a machine with several networks, the address of the node's name is a guess, too: the hosts file
// of a container also has networks that its peers are not on.
//
// FollowMachine blocks until ctx ends. It returns at once if the address is not the node's choice,
// or not one of its machine.
func (e *Endpoint) FollowMachine(ctx context.Context, current netip.Addr, ask func(netip.Addr) Reach, moved func(netip.Addr), unreachable func()) {
	_, notIP := netip.ParseAddr(e.Self.Host())
	fixed := e.cfg.advertised().IsValid() || e.cfg.Bind.IsValid() || notIP == nil && e.cfg.Observer == nil
	if fixed || !e.guessed && (current.IsLoopback() || !e.IsOwn(current)) {
		return
	}

	trusted, pause := true, machinePause
	if e.guessed || notIP != nil && len(routable(e.cfg.Host.Addresses)) > 1 {
		trusted, pause = false, firstPause
	}

	for ; wakeup.Sleep(ctx, pause); pause = min(2*pause, machinePause) {
		own := e.cfg.Host.PresentAddresses(e.cfg.Network)
		if len(own) == 0 || trusted && slices.Contains(own, current) {
			continue
		}

		switch ip, reach := firstReachable(own, current, ask); {
		case reach == Unreachable:
			unreachable()
		case reach == Reachable && ip == current:
			trusted = true
		case reach == Reachable && e.isOnlyRecord(current) && slices.Contains(own, current) && ask(current) != Unreachable:
			// One failure is too little to contradict the name.
		case reach == Reachable:
			current, trusted = ip, true
			moved(ip)
		}
	}
}

func (e *Endpoint) isOnlyRecord(ip netip.Addr) bool { return len(e.records) == 1 && e.records[0] == ip }

// routable returns the addresses that other machines may reach, in a new slice.
func routable(addresses []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(addresses), func(ip netip.Addr) bool { return !ip.IsGlobalUnicast() })
}

// firstReachable tries the routable ones of addresses, first those that are closest to like.
func firstReachable(addresses []netip.Addr, like netip.Addr, ask func(netip.Addr) Reach) (netip.Addr, Reach) {
	addresses = routable(addresses)
	slices.SortStableFunc(addresses, func(a, b netip.Addr) int { return cmp.Compare(commonBits(b, like), commonBits(a, like)) })

	for _, ip := range addresses[:min(len(addresses), maxTries)] {
		if reach := ask(ip); reach != Unreachable {
			return ip, reach
		}
	}
	return netip.Addr{}, Unreachable
}
