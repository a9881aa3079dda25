package gossip

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/base/timeline"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/raftnode"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/membership"
)

// Keeper passes gossip's news on to the other parts of a node, and corrects gossip's view of the
// observers from the replicated state. All fields are required.
type Keeper struct {
	Self     string // this node's name
	Link     *link.Link
	List     *peerlist.List
	Gossip   *membership.Gossip
	Raft     *raftnode.Node
	Timeline *timeline.Log
	Log      *slog.Logger

	// Changed gets each new view. It must not block.
	Changed func(membership.View)
	// PeersChanged has capacity 1. It is signalled when gossip has news about a listed peer.
	PeersChanged chan struct{}
	// Strangers receives the nodes with which gossip must exchange all members; see Transport.
	Strangers chan<- membership.Greeting
}

// Run blocks until ctx has ended, and with it all work that Run has started.
func (k Keeper) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	wg.Go(func() { k.greetObservers(ctx) })
	wg.Go(func() { k.verifyObservers(ctx) })
	wg.Go(func() { k.meetStrangers(ctx) })
	k.watchGossip(ctx)
}

// watchGossip acts on what gossip reports, until ctx ends: addresses for messages, peers that are
// back, and peers that are missing.
func (k Keeper) watchGossip(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	observers := NewObserverReport()
	wg.Go(func() { observers.Run(ctx, k.Timeline, k.Log) })

	var missing []string
	for view := range k.Gossip.Watch(ctx) {
		if ctx.Err() != nil {
			return
		}
		k.Changed(view)

		if len(view.Changes) == 0 || view.Skipped > 0 {
			k.rememberAll(view.Members)
			wakeup.Signal(k.PeersChanged)
		}

		for _, c := range view.Changes {
			switch m := c.Member; {
			case m.Local:
			case m.Observer:
				observers.Add(c)
			default:
				Record(k.Timeline, c)
				wakeup.Signal(k.PeersChanged)
				if m.Status == membership.StatusAlive {
					k.Link.Addresses().Add(m.Name, m.Addr)
					k.Raft.Reconnect(m.Name)
				}
			}
		}
		missing = k.logMissing(missing, view.Members)
	}
}

// rememberAll gives the link the addresses of the listed nodes that are alive.
func (k Keeper) rememberAll(members []membership.Member) {
	for _, m := range members {
		if m.Status == membership.StatusAlive && !m.Local && !m.Observer {
			k.Link.Addresses().Add(m.Name, m.Addr)
		}
	}
}

// logMissing logs the names of the missing peers if they differ from before, and returns them.
func (k Keeper) logMissing(before []string, members []membership.Member) []string {
	present := make(map[string]bool, len(members))
	for _, m := range members {
		present[m.Name] = m.Status == membership.StatusAlive || m.Local
	}

	var names []string
	for _, p := range k.List.Get().Sorted() {
		if !present[p.Name] {
			names = append(names, p.Name)
		}
	}

	switch {
	case slices.Equal(names, before):
	case len(names) > 0:
		k.Log.Info("waiting for peers", "missing", names)
	default:
		k.Log.Info("all peers are alive")
	}
	return names
}
