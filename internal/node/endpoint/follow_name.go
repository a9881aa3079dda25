package endpoint

import (
	"context"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/raft/bootstrap"
	"github.com/kith-go/kith/internal/wakeup"
)

// A node's name may resolve to an address that its machine does not have, for two reasons. Behind
// NAT that address is the right one. After a move it is that of the last run, until caches expire.
// So the node repeats the lookup, often at first and then rarely, and asks members which address
// they reach.
const (
	staleTime  = 2 * time.Minute
	stalePause = time.Second
	natPause   = 15 * time.Second
)

// Reach is what a member has found out about an address of this node.
type Reach int

const (
	// ReachUnknown means that no member could be asked.
	ReachUnknown Reach = iota
	// Reachable means that this node has answered there.
	Reachable
	// Unreachable means that it has not.
	Unreachable
)

// Recall corrects Advertise with the addresses that this node's machine had in earlier runs, the
// latest first. It must be called before the node listens.
func (e *Endpoint) Recall(former []netip.Addr) {
	e.former = former

	switch {
	case e.MayHaveMoved() && slices.Contains(former, e.Advertise): // behind NAT, it was never the machine's
		e.Advertise = closestAddress(e.cfg.Host.Addresses, e.Advertise, e.Advertise)
	case len(e.records) > 1 && len(former) > 0 && !e.provisional && former[0].Is4() == e.Advertise.Is4():
		e.Advertise = closestAddress(e.records, former[0], e.Advertise) // the network of the last run
	case !e.provisional:
	case e.IsOwn(e.Advertise): // a guess: the name has not resolved
		if len(former) > 0 {
			e.Advertise = closestAddress(e.cfg.Host.Addresses, former[0], e.Advertise)
		}
	case slices.Contains(former, e.Advertise):
		e.stale = e.Advertise
		e.Advertise = closestAddress(e.cfg.Host.Addresses, e.stale, e.stale)
		e.cfg.Log.Info("this node's name still resolves to its former address",
			"host", e.Self.Host(), "former", e.stale, "addr", e.Advertise)
	}
}

// FollowName calls moved whenever this node should advertise another address, because its host name
// resolves to that one now, or to one that members do not reach. ask blocks until a member has tried
// an address. FollowName returns when the name stands for an address of this machine, or ctx ends;
// at once if the node is dialled by IP address.
func (e *Endpoint) FollowName(ctx context.Context, ask func(netip.Addr) Reach, moved func(netip.Addr)) {
	if !e.provisional {
		return
	}

	choice, began := addressChoice{current: e.Advertise, stale: e.stale}, time.Now()
	warn := e.unresolved
	for pause := stalePause; wakeup.Sleep(ctx, pause); {
		if time.Since(began) > staleTime {
			pause = natPause
		}

		ips, err := e.lookUp(ctx, e.Self.Host())
		if warn = warn && len(ips) == 0; warn && time.Since(began) > bootstrap.WarnAfter {
			warn = false
			e.cfg.Log.Warn("this node's own name does not resolve: advertising an address of this machine; set ip_address in the peers file if it is the wrong one",
				"host", e.Self.Host(), "addr", choice.current, "error", err)
		}

		ips = slices.DeleteFunc(ips, netip.Addr.IsLoopback) // useless to other hosts
		if err != nil || len(ips) == 0 {
			continue
		}

		// Records that come in another order are no change.
		named, before := e.choose(ips), choice.current
		if e.IsOwn(named) {
			choice.current = named
		} else {
			if i := slices.IndexFunc(ips, choice.knows); i >= 0 {
				named = ips[i]
			}
			choice.weigh(named, closestAddress(e.cfg.Host.Addresses, named, netip.Addr{}), ask)
		}

		if choice.current != before {
			moved(choice.current)
		}
		if e.IsOwn(named) {
			return
		}
	}
}

// addressChoice is the state of FollowName.
type addressChoice struct {
	current   netip.Addr // is advertised
	confirmed netip.Addr // members reach this node there, although its machine has another address
	stale     netip.Addr // the name leads there, and this node is elsewhere
}

func (c *addressChoice) knows(ip netip.Addr) bool { return ip == c.current || ip == c.stale }

// weigh chooses between the address of the name, which this machine does not have, and own, which
// it has unless that is zero. The name wins unless members reach only the other one.
func (c *addressChoice) weigh(named, own netip.Addr, ask func(netip.Addr) Reach) {
	if named == c.confirmed || !own.IsValid() {
		c.current = named
		return
	}

	switch reach := ask(named); {
	case reach == Reachable:
		*c = addressChoice{current: named, confirmed: named}
	case named == c.stale:
	case reach == Unreachable && ask(own) == Reachable:
		c.current, c.stale = own, named
	default:
		c.current = named
	}
}

// closestAddress returns the routable one of addresses that has the longest prefix in common with
// like, or fallback if none is of its family.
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

// IsOwn reports whether this machine has an address.
func (e *Endpoint) IsOwn(ip netip.Addr) bool {
	return ip.IsLoopback() || slices.Contains(e.cfg.Host.Addresses, ip)
}

// IsDoubtful reports whether other nodes may be unable to reach this one although they know its
// address: it has chosen that by itself, or the address is not one of this machine's.
func (e *Endpoint) IsDoubtful() bool {
	return e.cfg.Advertise != "" || e.stale.IsValid() ||
		!e.Advertise.IsLoopback() && (e.cfg.OwnsEntry || !e.IsOwn(e.Advertise))
}
