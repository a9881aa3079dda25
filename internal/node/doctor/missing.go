package doctor

import (
	"errors"
	"net"
	"slices"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/node/health"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// missingPeers returns the listed peers that are not alive, sorted by PID.
func missingPeers(list *peers.Peers, members []membership.Member, seeds []membership.SeedPeerState) (missing []health.MissingPeer) {
	byName := make(map[string]*membership.Member, len(members))
	for i := range members {
		byName[members[i].Name] = &members[i]
	}
	searches := make(map[string]membership.SeedPeerState, len(seeds))
	for _, s := range seeds {
		searches[s.Name] = s
	}

	for _, p := range list.Sorted() {
		m, known := byName[p.Name]
		if known && (m.Status == membership.StatusAlive || m.Local) {
			continue
		}
		out := health.MissingPeer{NotRunning: true}
		out.Name, out.PID, out.Addr = p.Name, p.PID, p.ControlEndpoint()
		if known {
			out.Status, out.Stopped = m.Status, m.Status == membership.StatusLeft
		}
		search := searches[p.Name]
		if search.LastError != nil {
			out.LastError, out.NotRunning = link.DescribeDialError(search.LastError)
			out.Stopped = link.Refused(search.LastError)
			out.Lookup, _ = errors.AsType[*net.DNSError](search.LastError)
		}
		if out.Status == membership.StatusLeft && (out.LastError == "" || errors.Is(search.LastError, membership.ErrLeaving)) {
			out.LastError, out.NotRunning = "it has stopped", true
		}
		if peerlist.HasVacated(p) {
			out.LastError, out.NotRunning = "a new node has taken its address", true
		}
		out.Attempts, out.LastTry, out.NextTry = search.Attempts, search.LastTry, search.NextTry
		missing = append(missing, out)
	}
	return missing
}

// withoutRunning returns missing without the peers that gossip has not seen yet, although this node
// has a Raft connection to them or was just greeted by them. Gossip is about to meet them.
func withoutRunning(missing []health.MissingPeer, s *consensus.Status, greetings *Greetings) []health.MissingPeer {
	return slices.DeleteFunc(missing, func(p health.MissingPeer) bool {
		connected := slices.ContainsFunc(s.Members, func(m kithtype.ConsensusMember) bool { return m.Name == p.Name && m.Connected })
		return p.Status == 0 && (connected || p.NotRunning && greetings.Recent(p.Name))
	})
}

// livePeers returns the members that run elsewhere than the list says, or cannot be reached.
func livePeers(list *peers.Peers, members []membership.Member) (live []health.LivePeer) {
	for _, m := range members {
		p := health.LivePeer{Name: m.Name, Addr: m.Addr, Unreachable: m.Unreachable, Reason: m.Reason}
		if listed, _ := list.Get(m.Name); listed != nil && m.Status == membership.StatusAlive && gossip.Moved(listed, m.Addr) {
			p.ListedAt = listed.ControlEndpoint()
		}
		if p.Unreachable || p.ListedAt != "" {
			live = append(live, p)
		}
	}
	return live
}
