package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/retry"
	"github.com/kith-go/kith/peers"
)

// This file is the part of a node that may have started at another address than its entry has
// (S23). It asks members to edit the list, because the voters may not reach it.

// maxAddresses bounds the addresses of this node that a member tries, and the peers that it probes,
// in one attempt.
const maxAddresses = 8

var (
	errNoMember = errors.New("no other member answers at its listed address or at an address to join")
	// errUnconfirmed means that the node has nothing to ask for, and does not know the present list yet.
	errUnconfirmed = errors.New("the peers list may be outdated")
)

// PublishAddress blocks until the agreed list has Config.Advertise in this node's entry, or ctx ends.
// own are the addresses of its machine.
func (n *Node) PublishAddress(ctx context.Context, own []netip.Addr) {
	fits := func(self *peers.Peer) bool { return !peerlist.Contradicts(self, n.cfg.Advertise) }

	n.retryMove(ctx, func() error {
		if self, err := n.cfg.Peers().Get(n.cfg.Name); err == nil && !fits(self) {
			return n.publish(ctx, n.cfg.Advertise, own)
		}
		return n.confirmEntry(ctx, fits)
	})
}

// SettleAddress blocks until the agreed list has this node at a right IP address, or ctx ends. That is
// one of own, the addresses of its machine in the order in which to try them, or one at which a member
// reaches it. It calls moved when the node must advertise another address.
func (n *Node) SettleAddress(ctx context.Context, own []netip.Addr, moved func(netip.Addr)) {
	var listed, right netip.Addr // right is the result of the search for listed

	n.retryMove(ctx, func() (err error) {
		now := n.listedIP()
		if !now.IsValid() { // it was removed, or has a host name
			return n.confirmEntry(ctx, func(self *peers.Peer) bool { return !ipOf(self).IsValid() })
		}
		if now != right && (now != listed || !right.IsValid()) {
			if right, err = n.findAddress(ctx, now, own); err != nil {
				return err
			}
		}

		if listed = now; right != n.link.Addr().Addr() {
			moved(right)
		}
		if right != listed {
			if err := n.publish(ctx, right.String(), own); err != nil {
				return err
			}
		}
		return n.confirmEntry(ctx, func(self *peers.Peer) bool { return ipOf(self) == right })
	})
}

// ReclaimAddress asks for host in place of a placeholder. It blocks until this node's entry has an address,
// or until ctx ends.
func (n *Node) ReclaimAddress(ctx context.Context, host string) {
	n.retryMove(ctx, func() error {
		if !peerlist.HasVacated(n.agreedEntry()) {
			return nil
		}
		return n.publish(ctx, host, nil)
	})
}

// retryMove calls attempt until it succeeds or ctx ends, and logs failures that last.
func (n *Node) retryMove(ctx context.Context, attempt func() error) {
	backoff := retry.Backoff{Min: 250 * time.Millisecond, Max: 3 * time.Second}
	for warnAt := time.Now().Add(2 * joinTimeout); ; {
		err := attempt()
		if err == nil || ctx.Err() != nil {
			return
		}

		if time.Now().After(warnAt) && !errors.Is(err, errUnconfirmed) {
			warnAt = time.Now().Add(time.Minute)
			n.log.Warn("cannot change this node's address in the peers list yet", "addr", n.link.Addr(), "error", err)
		}
		if !backoff.Sleep(ctx) {
			return
		}
	}
}

// listedIP returns this node's IP address in the current list, zero if it has none.
func (n *Node) listedIP() netip.Addr {
	self, err := n.cfg.Peers().Get(n.cfg.Name)
	if err != nil {
		return netip.Addr{}
	}
	return ipOf(self)
}

func ipOf(p *peers.Peer) netip.Addr {
	ip, _ := netip.ParseAddr(p.Host())
	return ip.Unmap()
}

// confirmEntry returns nil if this node's entry in the agreed list fits, after a linearizable read.
func (n *Node) confirmEntry(ctx context.Context, fits func(*peers.Peer) bool) error {
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, joinTimeout, late.Commit)
	defer cancel()

	if replica := n.current(); replica == nil || replica.Barrier(ctx) != nil {
		return errUnconfirmed
	}
	if self := n.agreedEntry(); self == nil || !fits(self) {
		return errUnconfirmed
	}
	return nil
}

// findAddress returns the IP address for this node's entry. The listed one stays while the machine
// has it or a member reaches the node there, as behind NAT.
func (n *Node) findAddress(ctx context.Context, listed netip.Addr, own []netip.Addr) (netip.Addr, error) {
	if slices.Contains(own, listed) {
		return listed, nil
	}
	if len(n.others()) == 0 {
		return n.findAddressAlone(ctx, listed, own)
	}

	call, err := n.anyMember(ctx)
	if err != nil {
		if n.moves.waitFor(n.cfg.Name) { // the node that could dial back cannot start before this one has moved
			return n.findAddressAlone(ctx, listed, own)
		}
		return netip.Addr{}, err
	}

	var tried []netip.Addr
	next := slices.DeleteFunc(append([]netip.Addr{listed}, own...), peerlist.IsPlaceholder)
	for len(next) > 0 && len(tried) < maxAddresses {
		call.Advertise = next[0]
		reply, err := n.askMember(ctx, call, peerlist.JoinRequest{DialBack: true})
		if err != nil {
			return netip.Addr{}, err
		}
		if reply.Error == "" {
			return call.Advertise, nil
		}

		// A join would list the source of the connection, so that comes next.
		tried = append(tried, call.Advertise)
		next = slices.DeleteFunc(slices.Insert(next, 0, reply.From), func(ip netip.Addr) bool {
			return !ip.IsGlobalUnicast() || slices.Contains(tried, ip)
		})
	}
	return netip.Addr{}, fmt.Errorf("%s reaches this node at none of %v: set Config.Advertise (kith agent --advertise)", call.Name, tried)
}

// findAddressAlone is findAddress without another member. The node moves to an address of its machine to
// which the addresses to join lead, unless it reaches itself at the listed one.
func (n *Node) findAddressAlone(ctx context.Context, listed netip.Addr, own []netip.Addr) (netip.Addr, error) {
	other, _ := n.link.Identify(ctx, netip.AddrPortFrom(listed, n.link.Addr().Port()).String())
	if other.Incarnation == n.cfg.Incarnation {
		return listed, nil
	}

	for _, addr := range n.cfg.JoinAddrs {
		records, _ := link.Records(ctx, n.link.Network(), addr)
		for _, ip := range own {
			if ip.IsGlobalUnicast() && slices.Contains(records, netip.AddrPortFrom(ip, n.link.Addr().Port()).String()) {
				return ip, nil
			}
		}
	}
	return netip.Addr{}, errUnconfirmed // the next node that joins can be asked
}

// anyMember returns a call to another member that answers now.
func (n *Node) anyMember(ctx context.Context) (link.Call, error) {
	addrs, others := slices.Clone(n.cfg.JoinAddrs), n.others()
	for _, i := range rand.Perm(len(others))[:min(len(others), maxAddresses)] {
		p := others[i]
		addrs = append(addrs, p.ControlEndpoint())
		if seen := n.link.Addresses().Latest(p.Name); seen.IsValid() {
			addrs = append(addrs, seen.String())
		}
	}

	name, addr := n.link.AnyMember(ctx, addrs)
	if name == "" {
		return link.Call{}, errNoMember
	}
	return link.Call{Name: name, Addr: addr, Purpose: link.Join}, nil
}

// publish asks once for host in this node's entry. The requests of a swap must meet at one member.
// So it asks the leader, and then another member: an empty node asks only at its addresses to join.
func (n *Node) publish(ctx context.Context, host string, own []netip.Addr) error {
	request := peerlist.JoinRequest{Advertise: host, Addresses: own, IfListed: true}
	alone, leader := len(n.others()) == 0, n.Status().Leader
	if leader == n.cfg.Name && (&peers.Peer{Domain: host}).IsLoopback() {
		leader = "" // only another member can tell whether the two share a machine
	}

	var first error
	if alone || leader == n.cfg.Name {
		first = errorOf(n.place(ctx, applicant{JoinRequest: request, name: n.cfg.Name, incarnation: n.cfg.Incarnation}), nil)
		if first == nil || alone {
			return first
		}
	} else if p, err := n.cfg.Peers().Get(leader); err == nil {
		if first = errorOf(n.askPeer(ctx, p, request)); first == nil {
			return nil
		}
	}

	call, err := n.anyMember(ctx)
	if err != nil {
		return errors.Join(first, err)
	}
	return errorOf(n.askMember(ctx, call, request))
}

// errorOf returns err, else the rejection in reply, else nil.
func errorOf(reply peerlist.JoinReply, err error) error {
	if err == nil && reply.Error != "" {
		return errors.New(reply.Error)
	}
	return err
}
