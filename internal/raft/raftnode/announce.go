package raftnode

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/raft/consensus"
	"github.com/kith-go/kith/peers"
)

const (
	// announcePause is the time between two announcements, and the limit of each. It is half of listenTime.
	announcePause = time.Second
	// maxAnnouncements bounds the peers that are dialled at once.
	maxAnnouncements = 64
	// learnerAnnouncements is the number of voters that a bootstrap has at most.
	learnerAnnouncements = 5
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
			n.dialAll(unconnected(n.announcesTo(s), s))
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

	slices.SortFunc(others, func(a, b *peers.Peer) int { return cmp.Compare(a.PID, b.PID) })
	return others[:min(len(others), learnerAnnouncements)]
}

// unconnected returns the peers that are not connected members, a random choice if there are too many.
func unconnected(list []*peers.Peer, s consensus.Status) []*peers.Peer {
	connected := make(map[string]bool, len(s.Members))
	for _, m := range s.Members {
		connected[m.Name] = connected[m.Name] || m.Connected
	}

	list = slices.DeleteFunc(list, func(p *peers.Peer) bool { return connected[p.Name] })
	rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(len(list), maxAnnouncements)]
}

func (n *Node) dialAll(list []*peers.Peer) {
	ctx, cancel := context.WithTimeout(n.running, announcePause)
	defer cancel()

	var wg sync.WaitGroup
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
