package upkeep

import (
	"context"
	"slices"
	"sync"

	"github.com/kith-go/kith/internal/node/doctor"
	"github.com/kith-go/kith/internal/node/gossip"
	"github.com/kith-go/kith/internal/wakeup"
	"github.com/kith-go/kith/membership"
)

// watchGossip acts on what gossip reports, until ctx ends: addresses for messages, peers that are
// back, and peers that are missing.
func (n Node) watchGossip(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	observers := gossip.NewObserverReport()
	wg.Go(func() { observers.Run(ctx, n.Timeline, n.Log) })

	var missing []string
	for view := range n.Gossip.Watch(ctx) {
		if ctx.Err() != nil {
			return
		}
		n.Router.GossipChanged(view)

		if len(view.Changes) == 0 || view.Skipped > 0 {
			n.rememberAll(view.Members)
			wakeup.Signal(n.peersChanged)
		}

		for _, c := range view.Changes {
			switch m := c.Member; {
			case m.Local:
			case m.Observer:
				observers.Add(c)
			default:
				gossip.Record(n.Timeline, c)
				wakeup.Signal(n.peersChanged)
				if m.Status == membership.StatusAlive {
					n.Link.Addresses().Add(m.Name, m.Addr)
					n.Raft.Reconnect(m.Name)
				}
			}
		}
		missing = n.logMissing(missing, view.Members)
	}
}

// rememberAll gives the link the addresses of the listed nodes that are alive.
func (n Node) rememberAll(members []membership.Member) {
	for _, m := range members {
		if m.Status == membership.StatusAlive && !m.Local && !m.Observer {
			n.Link.Addresses().Add(m.Name, m.Addr)
		}
	}
}

// logMissing logs the names of the missing peers if they differ from before, and returns them.
func (n Node) logMissing(before []string, members []membership.Member) []string {
	var names []string
	for _, m := range doctor.Missing(n.List.Get(), members, nil) {
		names = append(names, m.Name)
	}

	switch {
	case slices.Equal(names, before):
	case len(names) > 0:
		n.Log.Info("waiting for peers", "missing", names)
	default:
		n.Log.Info("all peers are alive")
	}
	return names
}
