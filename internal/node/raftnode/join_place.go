package raftnode

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/late"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/peers"
)

// This file is a member's part when another node asks for an address (S23). move.go has that node's.

const (
	// aliveTimeout is how long a node that gossip sees alive has to answer at its listed address, and
	// goneTimeout how long any other has. A starting member waits two seconds for the result.
	aliveTimeout = 1500 * time.Millisecond
	goneTimeout  = 300 * time.Millisecond
	// blockedTime is how long a blocked move is remembered. Its node repeats it every few seconds.
	blockedTime = 30 * time.Second
)

// applicant is a request to join, and the node that has made it.
type applicant struct {
	peerlist.JoinRequest
	name        string
	incarnation uint64
	from        netip.Addr
	via         *peers.Peer
}

// change is peerlist.JoinRequest.Change. moves reports whether the node asks for an address that it
// does not have in the list.
func (a applicant) change(list *peers.Peers) (before, after *peers.Peer, moves bool) {
	before, after = a.Change(list, a.via, a.name, a.from)
	return before, after, after != nil && (before == nil || before.ControlEndpoint() != after.ControlEndpoint())
}

// place is addToList, and first checks which nodes run at the addresses concerned.
func (n *Node) place(ctx context.Context, a applicant) peerlist.JoinReply {
	list := n.cfg.Peers()
	before, after, moves := a.change(list)
	p := &pendingJoin{applicant: a, patient: before != nil || a.KeepPort}
	if !moves {
		n.moves.remove(a.name)
		return n.addToList(p)
	}
	if before != nil && !peerlist.HasVacated(before) && n.runsAsListed(ctx, before, a.incarnation) {
		return a.replyToClone(list, before)
	}

	switch occupant := peerlist.Occupant(list, after); {
	case occupant == nil || !p.patient:
	case n.runsAsListed(ctx, occupant, 0): // the two share a machine
		p.KeepPort, p.patient = false, false
	case a.ChoosesPort(before):
		return n.placeBesideStopped(p, occupant)
	case before == nil:
		n.moves.add(a, occupant.Name)
	case a.Rename == "":
		n.moves.add(a, occupant.Name)
		p.partners = n.partners(ctx, list, a.name, occupant)
	}
	return n.addToList(p)
}

// placeBesideStopped adds a node that asks for the port of the seeds, which an entry without a running
// node has. It must not wait for an operator: the cluster may be short of a voter meanwhile.
//
// The entry vacates its address, unless a file states that, or its node has yet to become a member and
// may be starting on the same machine. Then the new node gets the next port.
func (n *Node) placeBesideStopped(p *pendingJoin, stopped *peers.Peer) peerlist.JoinReply {
	result := "this node has taken that address"
	if n.cfg.NoOwnList && n.isMember(stopped.Name) {
		p.vacates = stopped.Name
	} else {
		p.KeepPort, p.patient = false, false
		result = "this node has taken the next free port, to which the seeds do not lead"
	}

	reply := n.addToList(p)
	reply.Advice = fmt.Sprintf("%[1]s does not answer at %[2]s, and %[3]s: if %[1]s is gone, run `kith peers remove %[1]s` on a member",
		stopped.Name, stopped.ControlEndpoint(), result)
	return reply
}

func (n *Node) isMember(name string) bool {
	return slices.ContainsFunc(n.Status().Members, func(m consensus.MemberStatus) bool { return m.Name == name })
}

// runsAsListed reports whether a peer answers at its listed address, in another incarnation than
// except. One that is leaving does not count.
func (n *Node) runsAsListed(ctx context.Context, p *peers.Peer, except uint64) bool {
	timeout := goneTimeout
	if n.cfg.Alive(p.Name) {
		timeout = aliveTimeout
	}
	ctx, cancel := n.cfg.Late.WithTimeout(ctx, timeout, late.Handshake)
	defer cancel()

	other, err := n.link.Identify(ctx, p.ControlEndpoint())
	return err == nil && other.Name == p.Name && other.RaftID != 0 && other.ClusterID == n.ClusterID() && other.Incarnation != except
}

// replyToClone answers a node that asks for the entry of a running one. The agreed list stays.
//
// After a rejection, a starting member would use its last list, and could pass for a restart of the
// holder. So it gets a list with its own address, at which gossip refuses it.
func (a applicant) replyToClone(list *peers.Peers, holder *peers.Peer) peerlist.JoinReply {
	if own, err := a.Join(list, a.via, a.name, a.from); err == nil && a.HasRun && a.Rename == "" {
		return peerlist.JoinReply{Peers: own}
	}

	reply := peerlist.Reject(false, "%s still runs at %s: stop it or, if this machine is a clone, "+
		"give this node an empty state directory and its own name", holder.Name, holder.ControlEndpoint())
	reply.Everywhere = true
	return reply
}

// partners returns the blocked moves that free the address of occupant for the node called name:
// that of occupant, that of the entry in its way, and so on. It returns nil if one is missing.
func (n *Node) partners(ctx context.Context, list *peers.Peers, name string, occupant *peers.Peer) (all []applicant) {
	for occupant != nil && occupant.Name != name {
		next, asked := n.moves.get(occupant.Name)
		repeats := slices.ContainsFunc(all, func(a applicant) bool { return a.name == next.name })
		if !asked || repeats || n.runsAsListed(ctx, occupant, next.incarnation) {
			return nil
		}

		_, after, _ := next.change(list)
		all, occupant = append(all, next), peerlist.Occupant(list, after)
	}
	return all
}

// apply returns the list with the request and those of its partners. If that is not possible, it
// returns list itself and a rejection.
func (p *pendingJoin) apply(list *peers.Peers) (*peers.Peers, peerlist.JoinReply) {
	next, err := p.Join(list, p.via, p.name, p.from)
	if err == nil {
		return next, peerlist.JoinReply{}
	}

	_, after, moves := p.change(list)
	occupant := peerlist.Occupant(list, after)
	if occupant == nil || !moves || !p.patient {
		return list, peerlist.RejectEverywhere(err)
	}

	entries := []*peers.Peer{after}
	if occupant.Name == p.vacates {
		entries = append(entries, peerlist.Vacate(list, occupant))
	}
	for _, partner := range p.partners {
		if before, after, _ := partner.change(list); before != nil {
			entries = append(entries, after)
		}
	}
	if next, err = peerlist.Replace(list, entries); err == nil {
		return next, peerlist.JoinReply{}
	}

	return list, peerlist.Reject(true, "the peers list has %[1]s at %[2]s, the address of %[3]s: "+
		"start %[1]s at its new address or, if it is gone, run `kith peers remove %[1]s` on a member",
		occupant.Name, occupant.ControlEndpoint(), after.Name)
}

// blockedMoves has the recent requests for an address that another entry has. The zero value is
// ready to use.
type blockedMoves struct {
	mu     sync.Mutex // guards byName
	byName map[string]blockedMove
}

type blockedMove struct {
	applicant
	occupant string // the name of the entry in its way
	at       time.Time
}

func (m blockedMove) expired() bool { return time.Since(m.at) > blockedTime }

func (b *blockedMoves) add(a applicant, occupant string) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.byName == nil {
		b.byName = make(map[string]blockedMove)
	}
	maps.DeleteFunc(b.byName, func(_ string, m blockedMove) bool { return m.expired() })
	b.byName[a.name] = blockedMove{a, occupant, time.Now()}
}

func (b *blockedMoves) remove(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.byName, name)
}

// waitFor reports whether a node has asked for the address of the entry with this name.
func (b *blockedMoves) waitFor(occupant string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, m := range b.byName {
		if m.occupant == occupant && !m.expired() {
			return true
		}
	}
	return false
}

func (b *blockedMoves) get(name string) (applicant, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	m, ok := b.byName[name]
	return m.applicant, ok && !m.expired()
}
