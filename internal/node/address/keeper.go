// Package address keeps a running node reachable (S23). It advertises the address at which other nodes
// dial this node, visits (test-dials) peers whose entries have changed, saves the addresses that have
// worked, and reports when DNS fails.
package address

import (
	"context"
	"log/slog"
	"sync"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/membership"
)

// Keeper keeps a started node reachable. All fields are required.
type Keeper struct {
	Endpoint *endpoint.Endpoint
	Link     *link.Link
	List     *peerlist.List
	Gossip   *membership.Gossip
	Raft     *raftnode.Node
	Log      *slog.Logger

	Network link.Network
	// Addresses is the file of saved addresses, as the node read it at startup.
	Addresses File
	// KeepFormerPorts keeps the node's former ports open, because members would take a refusal there for a crash.
	KeepFormerPorts bool
	// DNS receives the results of lookups.
	DNS *DNSHealth
	// PeersChanged has capacity 1. It is signalled when the list changes, or gossip has news about a
	// peer.
	PeersChanged chan struct{}

	addressChanged chan struct{} // capacity 1: this node advertises another address, or members have confirmed one
}

// Run blocks until ctx has ended, and with it all work that Run has started.
func (k Keeper) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	k.addressChanged = make(chan struct{}, 1)
	wg.Go(func() { k.saveAddresses(ctx) })
	wg.Go(func() { k.watchDNS(ctx) })
	k.maintainAddress(ctx)
}
