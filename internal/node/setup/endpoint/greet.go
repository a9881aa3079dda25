package endpoint

import (
	"context"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// A node that has run before dials the members only after its request to join has ended. A peer
// that was rebuilt meanwhile could stop waiting for the members, and form a second cluster (S1). So
// the node greets that peer while it searches.

// maxGreeted keeps the restart of a large cluster from costing a handshake for each pair of nodes.
const maxGreeted = 5

// firstPeers returns the peers with the lowest PIDs, which are the peers that bootstrap a cluster.
// It omits the peer called self.
func firstPeers(list *peers.Peers, self string) []*peers.Peer {
	others := slices.DeleteFunc(list.Sorted(), func(p *peers.Peer) bool { return p.Name == self || peerlist.HasVacated(p) })
	return others[:min(len(others), maxGreeted)]
}

// greet greets each peer once per roundTime, and blocks until ctx ends. It first waits for
// contactDelay, in which most requests are accepted.
func greet(ctx context.Context, joiner *link.Joiner, all []*peers.Peer) {
	var greeting sync.WaitGroup
	defer greeting.Wait()

	for delay := contactDelay; wakeup.Sleep(ctx, delay); delay = roundTime {
		for _, p := range all {
			greeting.Go(func() { joiner.Greet(ctx, p.Name, p.ControlEndpoint()) })
		}
	}
}
