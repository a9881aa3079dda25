// Package address keeps a running node reachable (S23). It advertises the address at which the node
// is called, visits peers whose entries have changed, saves the addresses that have worked, and
// reports when DNS fails.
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

// Keeper does that work for a node that has started. All fields are required.
type Keeper struct {
	Endpoint *endpoint.Endpoint
	Link     *link.Link
	List     *peerlist.List
	Gossip   *membership.Gossip
	Raft     *raftnode.Node
	Log      *slog.Logger

	Network link.Network
	// Addresses is the file as the node has found it at its start.
	Addresses File
	// KeepFormerPorts keeps the node's former ports open, because members would take a refusal there for a crash.
	KeepFormerPorts bool
	// DNS receives the results of lookups.
	DNS *DNSHealth
	// PeersChanged has the capacity 1. It gets a value when the list changes, or what gossip says about a peer.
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
