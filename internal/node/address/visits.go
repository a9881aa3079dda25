package address

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// A node learns from incoming connections whether its entry works (S23). Connections are long-lived, so
// a new one might never arrive. Therefore a few members dial each node whose entry may differ from the
// address where it runs. Such a dial is called a visit.

const (
	// maxVisitors is the usual maximum of voters.
	maxVisitors = 5
	// visitTimeout limits a visit. The pause between two rounds of visits doubles. A round and a pause
	// together are shorter than the time for which the visited node counts a call as evidence.
	visitTimeout  = 3 * time.Second
	minVisitPause = time.Second
	maxVisitPause = 8 * time.Second
)

// livePeer is a peer that takes part in visits.
type livePeer struct {
	*peers.Peer
	seen     membership.Member
	isMember bool
}

// livePeers returns the peers that take part in visits, in an order that all nodes agree on.
func (k Keeper) livePeers(list *peers.Peers) (live []livePeer) {
	if self, _ := k.Gossip.Member(k.Endpoint.Self.Name); self.Observer {
		return nil
	}

	members := k.Raft.Status().Members
	for _, p := range list.Sorted() {
		if m, _ := k.Gossip.Member(p.Name); m.Status == membership.StatusAlive {
			isMember := slices.ContainsFunc(members, func(m kithtype.ConsensusMember) bool { return m.Name == p.Name })
			live = append(live, livePeer{p, m, isMember})
		}
	}
	return live
}

// visitorsOf returns the members that visit the peer with this name.
func visitorsOf(live []livePeer, name string) (visitors []string) {
	if !slices.ContainsFunc(live, func(p livePeer) bool { return p.Name == name && p.isMember }) {
		return nil
	}

	for _, p := range live {
		if p.Name != name && p.isMember && len(visitors) < maxVisitors {
			visitors = append(visitors, p.Name)
		}
	}
	return visitors
}

// visit holds the arguments of link.Link.Visit, and the incarnation of the visited node.
type visit struct {
	name, addr  string
	messagePort uint16
	incarnation membership.Incarnation
	once        bool // one success is enough; otherwise the visit repeats until the node has moved
}

// visits returns the visits that a peer needs.
func (p livePeer) visits() (all []visit) {
	v := visit{name: p.Name, incarnation: p.seen.Incarnation}
	ports := v
	if ports.addr = p.ControlEndpoint(); p.seen.MessagePort != 0 && p.seen.MessagePort != p.Port {
		ports.messagePort = p.Port
	}
	if ports.messagePort != 0 || p.Control() != p.seen.Addr.Port() {
		all = append(all, ports)
	}

	// The node may not listen on the listed ports before it restarts.
	v.addr = net.JoinHostPort(p.Host(), strconv.Itoa(int(p.seen.Addr.Port())))
	switch ip, err := netip.ParseAddr(p.Host()); {
	case err != nil: // a name can have several addresses, so the advertised one gets a visit too
		v.once = true
		all = append(all, v)
		v.addr = p.seen.Addr.String()
		return append(all, v)
	case ip.Unmap() != p.seen.Addr.Addr():
		return append(all, v)
	}
	return all
}

// visitPeers makes this node's visits, until ctx ends. It checks which visits are needed whenever
// changed is signalled.
func (k Keeper) visitPeers(ctx context.Context, changed <-chan struct{}) {
	var done map[visit]bool
	var due <-chan time.Time
	for pause, again := minVisitPause, false; ; pause = min(2*pause, maxVisitPause) {
		select {
		case <-changed:
			pause = minVisitPause
		case <-due:
		case <-ctx.Done():
			return
		}

		due = nil
		if done, again = k.visitAll(ctx, done); again {
			due = time.After(pause)
		}
	}
}

// visitAll makes one round of visits, and skips those marked as done in before. It returns which visits
// are done now, and whether any remain.
func (k Keeper) visitAll(ctx context.Context, before map[visit]bool) (done map[visit]bool, again bool) {
	var all []visit
	live := k.livePeers(k.List.Get())
	for _, p := range live {
		if visits := p.visits(); len(visits) > 0 && slices.Contains(visitorsOf(live, p.Name), k.Endpoint.Self.Name) {
			all = append(all, visits...)
		}
	}

	ctx, cancel := late.From(ctx).WithTimeout(ctx, visitTimeout, 2*late.Handshake)
	defer cancel()
	results := make([]bool, len(all))
	var visiting sync.WaitGroup
	for i, v := range all {
		if results[i] = before[v]; !results[i] {
			visiting.Go(func() { results[i] = k.Link.Visit(ctx, v.name, v.addr, v.messagePort) && v.once })
		}
	}
	visiting.Wait()

	done = make(map[visit]bool)
	for i, v := range all {
		done[v] = results[i]
	}
	return done, slices.Contains(results, false)
}
