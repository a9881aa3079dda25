// Package upkeep keeps the parts of a running node in step: it passes on what gossip reports, keeps
// the node's address correct, visits changed entries, saves its peers' addresses, watches DNS, finds observers that have died
// or that gossip has missed, and deletes the drain marks of nodes that are gone.
package upkeep

import (
	"context"
	"log/slog"
	"sync"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/messaging"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/timeline"
	"github.com/kith-go/kith/membership"
)

// Node has the parts of a node that has started. All fields are required.
type Node struct {
	Endpoint *endpoint.Endpoint
	Link     *link.Link
	List     *peerlist.List
	Gossip   *membership.Gossip
	Raft     *raftnode.Node
	Router   *messaging.Router
	Timeline *timeline.Log
	Log      *slog.Logger

	Network link.Network
	// Addresses is the file as the node has found it at its start.
	Addresses AddressFile
	// KeepFormerPorts keeps the node's former ports open, because members would take a refusal there for a crash.
	KeepFormerPorts bool
	// DNS receives the results of lookups.
	DNS *DNSHealth
	// Strangers receives the nodes with which gossip is to exchange all members; see gossip.Transport.
	Strangers chan<- membership.Greeting

	addressChanged chan struct{} // capacity 1: this node advertises another address, or members have confirmed one
	peersChanged   chan struct{} // capacity 1: the list has changed, or what gossip says about a peer
}

// Run blocks until ctx has ended, and with it all work that Run has started.
func (n Node) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	n.addressChanged, n.peersChanged = make(chan struct{}, 1), make(chan struct{}, 1)
	wg.Go(func() { n.saveAddresses(ctx) })
	wg.Go(func() { n.watchDNS(ctx) })
	wg.Go(func() { n.Router.Run(ctx) })
	wg.Go(func() { n.greetObservers(ctx) })
	wg.Go(func() { n.verifyObservers(ctx) })
	wg.Go(func() { n.meetStrangers(ctx) })
	wg.Go(func() { n.maintainAddress(ctx) })
	wg.Go(func() { n.expireDrainMarks(ctx) })
	n.watchGossip(ctx)
}
