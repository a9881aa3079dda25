package raftnode

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/ticker"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/peers"
)

const (
	// announcePause is the time between two announcements, and the timeout of each. It is half of
	// listenTime.
	announcePause = time.Second
	// maxAnnouncements bounds the peers that are dialled at once.
	maxAnnouncements = 64
	// learnerAnnouncements is how many peers firstPeers returns at most. It equals the maximum
	// number of voters in a bootstrap.
	learnerAnnouncements = 5

	// voterSilence is how long a member must be silent before a voter dials it. silenceTick is the
	// interval between checks. Both together, plus a handshake with round trips of 300 ms, are
	// shorter than listenTime.
	voterSilence = 600 * time.Millisecond
	silenceTick  = 200 * time.Millisecond
	// learnerSurveyTicks is the time between two surveys of a learner without a leader.
	learnerSurveyTicks = int(10 * time.Second / silenceTick)
	// observerSilence replaces voterSilence on observers and learners. It is longer, because there
	// can be hundreds of them. Observers get a ping each second.
	observerSilence = 1400 * time.Millisecond
	// memberFoundPause is how long an observer stops dialling a member that has answered. Otherwise
	// many observers would keep the remaining members busy with handshakes.
	memberFoundPause = 10 * time.Second
)

// announce dials the listed peers that are silent or not connected, until the node is closed. A
// peer that starts with an empty disk and an outdated list learns from the handshake that its
// cluster exists (S1). Raft's own dials are not enough: Raft dials only members, and waits a long
// time for silent hosts.
//
// The answers also show which peer has become which member. Otherwise this node would have to try
// every peer's address to find a member that has returned under a new Raft ID.
func (n *Node) announce() {
	var dials sync.WaitGroup
	defer dials.Wait()

	const ticksPerPause = int(announcePause / silenceTick)
	dialled := make(map[string]int) // the tick, by name
	timer := ticker.NewTimer(n.running)
	defer timer.Close()
	for tick := 1; timer.SleepUntil(time.Now().Add(silenceTick)); tick++ {
		replica := n.current()
		if replica == nil || n.cfg.Dir == "" {
			continue
		}

		s := replica.LastStatus()
		missing, survey := n.silentPeers(s), false
		if tick%ticksPerPause == 0 && (s.State == "leader" || s.Leader == "") {
			missing = append(missing, unconnected(n.announcesTo(s), s)...)
			survey = s.Leader == "" && len(missing) > 0 && (s.State != "learner" || tick%learnerSurveyTicks == 0)
		}

		var due []*peers.Peer
		maps.DeleteFunc(dialled, func(_ string, at int) bool { return tick-at >= ticksPerPause })
		for _, p := range missing {
			if dialled[p.Name] == 0 {
				dialled[p.Name], due = tick, append(due, p)
			}
		}
		if len(due) > 0 || survey {
			dials.Go(func() { n.dialAll(due, survey) })
		}
	}
}

// silentPeers returns the peers that could form a new cluster, and that this node has not heard
// from recently. It returns none if this node hears the leader, because the leader dials them.
// Raft's view is not enough: on a slow cluster, its timeouts are longer than listenTime.
func (n *Node) silentPeers(s consensus.Status) []*peers.Peer {
	limit := voterSilence
	if s.State == "learner" {
		limit = observerSilence
	}
	if n.link.Hears(s.Leader, limit) {
		return nil
	}
	return slices.DeleteFunc(firstPeers(n.others()), func(p *peers.Peer) bool { return n.link.Hears(p.Name, limit) })
}

// announcesTo returns the peers that this node may dial. Learners have no connections to each
// other, so they dial only the peers that could form a cluster.
func (n *Node) announcesTo(s consensus.Status) []*peers.Peer {
	others := n.others()
	if s.State != "learner" {
		return others
	}
	return firstPeers(others)
}

// firstPeers returns the peers that could form a cluster. It changes its argument.
func firstPeers(others []*peers.Peer) []*peers.Peer {
	others = slices.DeleteFunc(others, peerlist.HasVacated)
	slices.SortFunc(others, func(a, b *peers.Peer) int { return cmp.Compare(a.PID, b.PID) })
	return others[:min(len(others), learnerAnnouncements)]
}

// unconnected returns the peers that are not connected members, or a random subset if there are too
// many. On a leader, it also returns the members that do not answer. A connection to a host that
// has lost power can stay open for longer than the host's replacement listens for an existing
// cluster.
func unconnected(list []*peers.Peer, s consensus.Status) []*peers.Peer {
	connected := make(map[string]bool, len(s.Members))
	for _, m := range s.Members {
		connected[m.Name] = connected[m.Name] || m.Connected && (m.Active || s.State != "leader")
	}

	list = slices.DeleteFunc(list, func(p *peers.Peer) bool { return connected[p.Name] })
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(len(list), maxAnnouncements)]
}

// dialAll probes the peers. If survey is true, it also looks for members at the addresses to join,
// which may be more recent than the peers' addresses.
func (n *Node) dialAll(list []*peers.Peer, survey bool) {
	ctx, cancel := n.cfg.Late.WithTimeout(n.running, announcePause, late.Handshake)
	defer cancel()

	var wg sync.WaitGroup
	if survey {
		wg.Go(func() { n.link.Survey(ctx, n.cfg.JoinAddrs) })
	}
	for _, p := range list {
		wg.Go(func() {
			_, id, err := n.link.Dial(ctx, link.Call{Name: p.Name, Addr: p.ControlEndpoint(), Purpose: link.Probe})
			if own := n.bootstrap.Identity().Record; err == nil && own != nil && own.ClusterID == id.ClusterID {
				n.Met(id)
			}
		})
	}
	wg.Wait()
}

// Survey looks for members at the addresses to join until ctx ends, as announce does after Start.
// It returns at once unless this node is a member. Hundreds of nodes
// can start together, so only the first peers look.
func (n *Node) Survey(ctx context.Context) {
	if len(n.cfg.JoinAddrs) == 0 || n.bootstrap.Identity().Record == nil {
		return
	}
	first := firstPeers(slices.Clone(n.cfg.Peers().Peers))
	if !slices.ContainsFunc(first, func(p *peers.Peer) bool { return p.Name == n.cfg.Name }) {
		return
	}

	// Rounds overlap, because a load balancer can send each round to a different node, including a
	// node that is gone.
	var rounds sync.WaitGroup
	defer rounds.Wait()
	for wakeup.Sleep(ctx, announcePause/2) {
		rounds.Go(func() { n.link.Survey(ctx, n.cfg.JoinAddrs) })
	}
}

// announceObserver is announce for an observer that hears no voter. The voters may restart with
// empty disks at any address to join, or at a new address of their host names (S20). The observer's
// normal search for voters is not enough: it begins late, tries only a few addresses, and its
// interval is longer than the time for which new voters listen.
func (n *Node) announceObserver() {
	reads, due := n.link.ObserveReads(), time.Now().Add(observerSilence)
	members := make(map[string]time.Time) // when they have answered, by address

	for wakeup.Sleep(n.running, silenceTick) && n.usable.Err() == nil {
		now := time.Now()
		if latest := n.link.ObserveReads(); latest != reads {
			reads, due = latest, now.Add(observerSilence)
		}
		if now.Before(due) {
			continue
		}

		due = now.Add(announcePause)
		maps.DeleteFunc(members, func(_ string, at time.Time) bool { return now.Sub(at) >= memberFoundPause })
		for _, id := range n.probeForVoters(slices.Collect(maps.Keys(members))) {
			if n.rank(id) == ownMember {
				members[id.Addr.String()] = now
			}
		}
	}
}

// probeForVoters probes the addresses to join and the first peers, except those at skip.
func (n *Node) probeForVoters(skip []string) map[string]link.Identity {
	addrs := slices.Clone(n.cfg.JoinAddrs)
	for _, p := range firstPeers(n.others()) {
		addrs = append(addrs, p.ControlEndpoint())
	}

	ctx, cancel := context.WithTimeout(n.running, announcePause)
	defer cancel()
	return n.link.ProbeAll(ctx, addrs, skip...)
}
