package gossip

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/membership"
)

const (
	// verifyEvery is about as long as gossip needs to find a single dead node by itself.
	verifyEvery = 10 * time.Second
	// verifyAtOnce limits the connections that verifyObservers opens.
	verifyAtOnce = 256

	// greetObservers looks for observers every greetEvery for greetTime, and opens greetAtOnce
	// connections at a time.
	greetEvery  = 250 * time.Millisecond
	greetTime   = 10 * time.Second
	greetAtOnce = 16
)

// greetObservers runs for a short time after this node starts. It probes, once each, the registered
// observers that gossip does not know. If all voters have restarted at once, that is how observers
// learn of the restart, and of new addresses while DNS is stale or down. The probe names no node, so
// that it cannot recruit an empty node.
func (k Keeper) greetObservers(ctx context.Context) {
	if self, _ := k.Gossip.Member(k.Self); self.Observer {
		return
	}

	var dials sync.WaitGroup
	defer dials.Wait()
	slots := make(chan struct{}, greetAtOnce)

	greeted := make(map[uint64]bool)
	for began := time.Now(); time.Since(began) < greetTime && wakeup.Sleep(ctx, greetEvery); {
		for _, o := range k.Raft.Observers() {
			if _, known := k.Gossip.Member(o.Name); known || greeted[o.Incarnation] {
				continue
			}

			greeted[o.Incarnation] = true
			slots <- struct{}{}
			dials.Go(func() {
				defer func() { <-slots }()
				_, _, _ = k.Link.Dial(ctx, link.Call{Addr: o.Addr.String(), Purpose: link.Probe}) // it may be gone
			})
		}
	}
}

// verifyObservers makes gossip dial the observers that gossip lists but the replicated state does not.
// Otherwise, if many observers die at once, they stay in Members for minutes, and use up the probes
// that would find a dead voter.
//
// An observer must be unregistered in two rounds in a row, which excludes observers that are starting
// or leaving.
func (k Keeper) verifyObservers(ctx context.Context) {
	var before map[membership.Incarnation]bool
	for wakeup.Sleep(ctx, verifyEvery) {
		now := make(map[membership.Incarnation]bool)
		var suspects []membership.Member
		for _, m := range k.unregisteredObservers() {
			now[m.Incarnation] = true
			if before[m.Incarnation] {
				suspects = append(suspects, m)
			}
		}
		before = now

		for some := range slices.Chunk(suspects, verifyAtOnce) {
			k.verifyMembers(ctx, some)
		}
	}
}

// verifyMembers verifies the given members if they are still unregistered in the current state. A node
// that is behind or cut off verifies none: it would report observers as dead although other nodes reach
// them.
func (k Keeper) verifyMembers(ctx context.Context, members []membership.Member) {
	reading, cancel := late.From(ctx).WithTimeout(ctx, verifyEvery, late.Commit)
	defer cancel()
	if k.Raft.Barrier(reading) != nil {
		return
	}

	var dials sync.WaitGroup
	defer dials.Wait()
	known := k.registeredNames()
	for _, m := range members {
		if known[m.Name] {
			continue
		}
		dials.Go(func() {
			if err := k.Gossip.Verify(ctx, m); err != nil {
				k.Log.Debug("cannot verify an observer", "observer", m.Name, "error", err)
			}
		})
	}
}

// unregisteredObservers returns the other observers that gossip knows and the replicated state lacks.
func (k Keeper) unregisteredObservers() []membership.Member {
	known := k.registeredNames()
	return slices.DeleteFunc(k.Gossip.Members(), func(m membership.Member) bool {
		return !m.Observer || m.Local || known[m.Name]
	})
}

// registeredNames returns the names of the peers, and of the observers in the local state.
func (k Keeper) registeredNames() map[string]bool {
	names := make(map[string]bool)
	for _, p := range k.List.Get().Peers {
		names[p.Name] = true
	}
	for _, o := range k.Raft.Observers() {
		names[o.Name] = true
	}
	return names
}
