package raftnode

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/peers"
)

const (
	// announcePause is the time between two announcements, and the limit of each. It is half of listenTime.
	announcePause = time.Second
	// maxAnnouncements bounds the peers that are dialled at once.
	maxAnnouncements = 64
	// learnerAnnouncements is the number of voters that a bootstrap has at most.
	learnerAnnouncements = 5

	// observerSilence is how long an observer hears no voter before it announces itself, and
	// observerTick how often it checks that. Voters send a ping each second. The sum is below
	// listenTime.
	observerSilence = 1400 * time.Millisecond
	observerTick    = 200 * time.Millisecond
	// memberFoundPause is how long an observer leaves out a member that has answered. A fleet must not
	// keep the remaining members busy with handshakes.
	memberFoundPause = 10 * time.Second
)

// announce dials the listed peers that have no connection to this node, until it is closed. One that
// starts with an empty disk and an outdated list learns from the handshake that its cluster exists
// (S1). Raft does not suffice for that: it dials members only, and waits long for silent hosts.
//
// The answers also show which peer has become which member. Otherwise this node would look for one
// that has returned under a new Raft ID at the address of every peer.
func (n *Node) announce() {
	ticker := time.NewTicker(announcePause)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-n.running.Done():
			return
		}

		replica := n.current()
		if replica == nil || n.cfg.Dir == "" {
			continue
		}
		if s := replica.Status(); s.State == "leader" || s.Leader == "" {
			missing := unconnected(n.announcesTo(s), s)
			n.dialAll(missing, s.Leader == "" && s.State != "learner" && slices.ContainsFunc(missing, hasHostName))
		}
	}
}

// announcesTo returns the peers that this node may dial. Learners have no connections to each other, so
// they keep to the peers that could form a cluster.
func (n *Node) announcesTo(s consensus.Status) []*peers.Peer {
	others := n.others()
	if s.State != "learner" {
		return others
	}
	return firstPeers(others)
}

// firstPeers returns the peers that could form a cluster. It reorders its argument.
func firstPeers(others []*peers.Peer) []*peers.Peer {
	slices.SortFunc(others, func(a, b *peers.Peer) int { return cmp.Compare(a.PID, b.PID) })
	return others[:min(len(others), learnerAnnouncements)]
}

// unconnected returns the peers that are not connected members, a random choice if there are too many.
// A leader also returns those that do not answer it: the connection to a host that has lost its power
// can last longer than the host's replacement listens.
func unconnected(list []*peers.Peer, s consensus.Status) []*peers.Peer {
	connected := make(map[string]bool, len(s.Members))
	for _, m := range s.Members {
		connected[m.Name] = connected[m.Name] || m.Connected && (m.Active || s.State != "leader")
	}

	list = slices.DeleteFunc(list, func(p *peers.Peer) bool { return connected[p.Name] })
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(len(list), maxAnnouncements)]
}

func hasHostName(p *peers.Peer) bool {
	_, err := netip.ParseAddr(p.Host())
	return err != nil
}

// dialAll probes the peers. With survey it also looks for members at the addresses to join, whose
// DNS records may be newer than those of the peers.
func (n *Node) dialAll(list []*peers.Peer, survey bool) {
	ctx, cancel := context.WithTimeout(n.running, announcePause)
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

// announceObserver is announce for an observer that hears no voter. The voters may return with
// empty disks at any address to join, or wherever their host names lead by then (S20). Seeking them
// does not suffice: it begins late, tries a few addresses, and repeats less often than they listen.
func (n *Node) announceObserver() {
	reads, due := n.link.ObserveReads(), time.Now().Add(observerSilence)
	members := make(map[string]time.Time) // when they have answered, by address

	for wakeup.Sleep(n.running, observerTick) && n.usable.Err() == nil {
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
