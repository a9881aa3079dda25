package listing

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/net/placeholder"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/roster/placement"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// maxAddresses limits two things in one attempt: how many addresses of this node a member is asked
// to dial, and how many peers this node probes.
const maxAddresses = 8

var (
	errNoMember = errors.New("no other member answers at its listed address or at an address to join")
	// errUnconfirmed means that the node has no change to request, but has not yet seen the cluster's
	// current list confirm its entry.
	errUnconfirmed = errors.New("the peers list may be outdated")
)

// Mover keeps this node's entry at an address where members reach the node. It asks another member
// to edit the list, because this node cannot write while the voters dial its old address. It is
// safe for concurrent use.
type Mover struct {
	node      Node
	registrar *Registrar // this node's own

	unreachable atomic.Pointer[string] // see AddressProblem
}

// NewMover returns the Mover of the node that r belongs to.
func NewMover(r *Registrar) *Mover { return &Mover{node: r.node, registrar: r} }

// PublishAddress blocks until this node's entry in the cluster's list has the given host, or until
// ctx ends. The argument own lists the addresses of this machine.
func (m *Mover) PublishAddress(ctx context.Context, host string, own []netip.Addr) {
	fits := func(self *peers.Peer) bool { return !peerlist.Contradicts(self, host) }

	m.retryMove(ctx, func() error {
		if self, err := m.node.Peers().Get(m.node.Name); err == nil && !fits(self) {
			return m.publish(ctx, host, own)
		}
		return m.confirmEntry(ctx, fits)
	})
}

// SettleAddress blocks until this node's entry in the cluster's list has an acceptable IP address,
// or until ctx ends. The argument own lists this machine's addresses, in the order in which to try
// them. An address is acceptable in three cases:
//   - It is one of this machine's addresses.
//   - A member reaches the node there.
//   - A person has put it into the list, as reported by edited(addr).
//
// When the node must advertise another address, SettleAddress calls moved(addr).
func (m *Mover) SettleAddress(ctx context.Context, own []netip.Addr, edited func(netip.Addr) bool, moved func(netip.Addr)) {
	var listed, right netip.Addr // the entry's address, and the one that findAddress chose for the entry

	m.retryMove(ctx, func() (err error) {
		now := m.listedIP()
		if !now.IsValid() || now != right && edited(now) { // the entry is gone, has a host name, or was edited
			return m.confirmEntry(ctx, func(self *peers.Peer) bool { return ipOf(self) == now })
		}
		if now != right && (now != listed || !right.IsValid()) {
			if right, err = m.findAddress(ctx, now, own); err != nil {
				return err
			}
		}

		if listed = now; right != m.node.Link.Addr().Addr() {
			moved(right)
		}
		if right != listed {
			if err := m.publish(ctx, right.String(), own); err != nil {
				return err
			}
		}
		return m.confirmEntry(ctx, func(self *peers.Peer) bool { return ipOf(self) == right })
	})
}

// ReclaimAddress asks members to put host into this node's entry, which has a placeholder because
// another node has taken its address. It blocks until the entry has an address, or until ctx ends.
func (m *Mover) ReclaimAddress(ctx context.Context, host string) {
	m.retryMove(ctx, func() error {
		list, _ := m.node.Cluster.AgreedPeers()
		if self, _ := list.Get(m.node.Name); !peerlist.HasVacated(self) {
			return nil
		}
		return m.publish(ctx, host, nil)
	})
}

// retryMove calls attempt() until it succeeds or ctx ends. It logs a warning if the failures go on.
func (m *Mover) retryMove(ctx context.Context, attempt func() error) {
	backoff := retry.Backoff{Min: 250 * time.Millisecond, Max: 3 * time.Second}
	for warnAt := time.Now().Add(2 * JoinTimeout); ; {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return
		}

		if time.Now().After(warnAt) && !errors.Is(err, errUnconfirmed) {
			warnAt = time.Now().Add(time.Minute)
			m.node.Log.Warn("cannot change this node's address in the peers list yet", "addr", m.node.Link.Addr(), "error", err)
		}
		if !backoff.Sleep(ctx) {
			return
		}
	}
}

// listedIP returns this node's IP address in the current list, zero if it has none.
func (m *Mover) listedIP() netip.Addr {
	self, err := m.node.Peers().Get(m.node.Name)
	if err != nil {
		return netip.Addr{}
	}
	return ipOf(self)
}

func ipOf(p *peers.Peer) netip.Addr {
	ip, _ := netip.ParseAddr(p.Host())
	return ip.Unmap()
}

// confirmEntry reads the cluster's list with a linearizable read. It returns nil if fits(entry) is
// true for this node's entry in that list.
func (m *Mover) confirmEntry(ctx context.Context, fits func(*peers.Peer) bool) error {
	ctx, cancel := m.node.Late.WithTimeout(ctx, JoinTimeout, late.Commit)
	defer cancel()

	list, err := m.node.Cluster.ReadPeers(ctx)
	if err != nil {
		return errUnconfirmed
	}
	if self, err := list.Get(m.node.Name); err != nil || !fits(self) {
		return errUnconfirmed
	}
	return nil
}

// findAddress returns the IP address for this node's entry. It keeps the listed address if this
// machine has that address. It also keeps it if a member reaches the node there, for example
// through NAT.
func (m *Mover) findAddress(ctx context.Context, listed netip.Addr, own []netip.Addr) (netip.Addr, error) {
	if slices.Contains(own, listed) {
		return listed, nil
	}
	if len(m.node.others()) == 0 {
		return m.findAddressAlone(ctx, listed, own)
	}

	call, err := m.node.anyMember(ctx)
	if err != nil && m.registrar.isInTheWay() { // the only node that could dial back is waiting for this node's listed address
		return m.findAddressAlone(ctx, listed, own)
	}
	if err != nil && m.isOnlyMember() {
		call, err = m.newcomerToAsk(ctx, listed)
	}
	if err != nil {
		return netip.Addr{}, err
	}

	var tried []netip.Addr
	next := slices.DeleteFunc(append([]netip.Addr{listed}, own...), placeholder.Is)
	for len(next) > 0 && len(tried) < maxAddresses {
		call.Advertise = next[0]
		reply, err := m.node.askMember(ctx, call, peerlist.JoinRequest{DialBack: true})
		if err != nil {
			return netip.Addr{}, err
		}
		if reply.Error == "" {
			return call.Advertise, nil
		}

		// Next, try the source address that the member has seen, because a join would list that
		// address.
		tried = append(tried, call.Advertise)
		next = slices.DeleteFunc(slices.Insert(next, 0, reply.From), func(ip netip.Addr) bool {
			return !ip.IsGlobalUnicast() || slices.Contains(tried, ip)
		})
	}
	return netip.Addr{}, fmt.Errorf("%s reaches this node at none of %v: set Config.Advertise (--advertise)", call.Name, tried)
}

// isOnlyMember reports whether this node is the cluster's only member, as after a restore. Other
// nodes can then become members only by reaching it.
func (m *Mover) isOnlyMember() bool {
	members := m.node.Cluster.Status().Members
	return len(members) == 1 && members[0].Name == m.node.Name
}

// newcomerToAsk returns a call to a listed node that is not yet a member. It is used when this node
// is the cluster's only member. The newcomer can then check whether this node answers at a given
// address.
//
// newcomerToAsk fails as long as Config.Join resolves to this node's listed address. The entry then
// keeps that address, because it may be a floating address that will start to work later.
func (m *Mover) newcomerToAsk(ctx context.Context, listed netip.Addr) (link.Call, error) {
	const advice = "if this node has left that address, correct Join or set Config.Advertise (--advertise)"

	ip, err := m.firstToJoin(ctx, []netip.Addr{listed})
	if err != nil {
		return link.Call{}, fmt.Errorf("cannot tell whether Config.Join (--join) leads to %s: %w; %s", listed, err, advice)
	}
	if ip.IsValid() {
		return link.Call{}, fmt.Errorf("no other member can confirm %s, to which Config.Join (--join) leads: %s", listed, advice)
	}
	return m.node.anyNewcomer(ctx)
}

// findAddressAlone is findAddress for a node that has no other member to ask. If the node reaches
// itself at the listed address, that address stays. Otherwise it chooses an address of this machine
// that Config.Join leads to.
func (m *Mover) findAddressAlone(ctx context.Context, listed netip.Addr, own []netip.Addr) (netip.Addr, error) {
	other, _ := m.node.Link.Identify(ctx, netip.AddrPortFrom(listed, m.node.Link.Addr().Port()).String())
	if other.Incarnation == m.node.Incarnation {
		return listed, nil
	}

	if ip, _ := m.firstToJoin(ctx, own); ip.IsValid() {
		return ip, nil
	}
	return netip.Addr{}, errUnconfirmed // the next node that joins can be asked
}

// firstToJoin resolves the addresses in Config.Join, and returns the first of ips that it finds
// among the results. A result counts only if it has this node's control port. If nothing matches,
// firstToJoin returns the zero Addr and the error of a failed lookup, if any. A name that does not
// exist is not an error.
func (m *Mover) firstToJoin(ctx context.Context, ips []netip.Addr) (netip.Addr, error) {
	var failure error
	for _, addr := range m.node.JoinAddrs {
		records, err := link.Records(ctx, m.node.Link.Network(), addr)
		if dns, ok := errors.AsType[*net.DNSError](err); err != nil && !(ok && dns.IsNotFound) {
			failure = err
		}

		for _, ip := range ips {
			if ip.IsGlobalUnicast() && slices.Contains(records, netip.AddrPortFrom(ip, m.node.Link.Addr().Port()).String()) {
				return ip, nil
			}
		}
	}
	return netip.Addr{}, failure
}

// publish makes one attempt to put host into this node's entry. If two nodes swap their addresses,
// both requests must reach the same member. So publish asks the leader first. If that fails, it
// asks another member too: the other node of the swap may have no state, and then sends its request
// only to the addresses in Config.Join.
func (m *Mover) publish(ctx context.Context, host string, own []netip.Addr) error {
	request := peerlist.JoinRequest{Advertise: host, Addresses: own, IfListed: true}
	alone, leader := len(m.node.others()) == 0, m.node.Cluster.Status().Leader
	if leader == m.node.Name && (&peers.Peer{Domain: host}).IsLoopback() {
		leader = "" // only another member can tell whether it shares a machine with this node
	}

	var first error
	if alone || leader == m.node.Name {
		local := placement.Request{JoinRequest: request, Name: m.node.Name, Incarnation: m.node.Incarnation}
		first = errorOf(m.registrar.Place(ctx, local), nil)
		if first == nil || alone {
			return first
		}
	} else if p, err := m.node.Peers().Get(leader); err == nil {
		if first = errorOf(m.node.askPeer(ctx, p, request)); first == nil {
			return nil
		}
	}

	call, err := m.node.anyMember(ctx)
	if err != nil {
		return errors.Join(first, err)
	}
	return errorOf(m.node.askMember(ctx, call, request))
}

// Join asks the member with this name and address to list this node. It blocks until the member has
// answered, or ctx ends. A rejection is an error.
func (m *Mover) Join(ctx context.Context, name, addr string, request peerlist.JoinRequest) error {
	return errorOf(m.node.request(ctx, link.Call{Name: name, Addr: addr, Purpose: link.Join}, request))
}

// CheckHolder returns a *membership.NameTakenError if another process with this node's name answers
// at the address in self. It blocks for less than a second, unless busy programs delay the nodes.
func (m *Mover) CheckHolder(ctx context.Context, self *peers.Peer) error {
	if !m.node.runs(ctx, placement.Probe{Name: self.Name, Addr: self.ControlEndpoint(), Except: m.node.Incarnation}) {
		return nil
	}
	holder := netip.AddrPortFrom(ipOf(self), self.Control())
	return &membership.NameTakenError{Name: m.node.Name, Addr: m.node.Link.Addr(), Holder: holder}
}
