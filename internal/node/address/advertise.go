package address

import (
	"cmp"
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
)

// formerPortsTime is how long a node keeps its former ports open after it has moved to new ones, so
// that all nodes have time to learn the new ports.
const formerPortsTime = 15 * time.Second

// maintainAddress corrects and checks the address at which other nodes reach this one. It blocks
// until ctx ends.
func (k Keeper) maintainAddress(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	e, mover := k.Endpoint, k.Raft.Mover()
	if e.MustPublish() {
		wg.Go(func() { mover.PublishAddress(ctx, e.ConfiguredHost(), e.OwnAddresses()) })
	}
	if e.IsDoubtful() {
		wg.Go(func() { mover.CheckAddress(ctx) })
	}
	wg.Go(func() { e.WarnIfUnresolved(ctx) })

	if e.IsMovable() {
		// No member can confirm the entry of a node that has lost its address. followCalls repairs that.
		settling, stop := context.WithCancel(ctx)
		wg.Go(func() {
			defer stop()
			e.AwaitLoss(settling, k.Link.Source)
		})
		mover.SettleAddress(settling, e.OwnAddresses(), e.IsEdited, func(ip netip.Addr) {
			to := e.Advertised()
			to.Control = netip.AddrPortFrom(ip, to.Control.Port())
			k.advertise(ctx, to, k.Gossip.Readvertise)
		})
		stop()
	}

	visits := make(chan struct{}, 1)
	wg.Go(func() { k.visitPeers(ctx, visits) })
	wg.Go(func() { k.watchEntry(ctx) })
	k.followCalls(ctx, visits)
}

// followCalls advertises the address that [endpoint.Endpoint.Next] chooses, until ctx ends. It signals
// visits whenever the peers have changed.
func (k Keeper) followCalls(ctx context.Context, visits chan<- struct{}) {
	members, cancel := k.Raft.WatchPeers()
	defer cancel()

	var repairs sync.WaitGroup
	defer repairs.Wait()
	endRepair := func() {}

	e, moved, state := k.Endpoint, time.Now(), endpoint.EntryAccepted
	for ctx.Err() == nil {
		list := k.List.Get()
		step := e.Next(ctx, list, visitorsOf(k.livePeers(list), e.Self.Name), k.Link.Source())

		if step.Address != e.Advertised() {
			endRepair()
			k.advertise(ctx, step.Address, k.Gossip.Move)
			if moved = time.Now(); step.Lost {
				repair, cancel := context.WithCancel(ctx)
				endRepair = cancel
				repairs.Go(func() { k.repairAfterLoss(repair, step.Control.Addr()) })
			}
			continue
		}

		if step.Confirms {
			wakeup.Signal(k.addressChanged)
		}
		state = k.logEntry(state, e.EntryState(list))
		if e.HasFormerPorts() && !k.KeepFormerPorts {
			step.Wait = cmp.Or(step.Wait, formerPortsTime/3)
			if time.Since(moved) > formerPortsTime && e.CloseFormerPorts() {
				k.Link.CloseFormerPort()
				k.Log.Info("closed the former ports")
			}
		}

		var due <-chan time.Time
		if step.Wait > 0 {
			due = time.After(step.Wait)
		}
		select {
		case <-members:
			wakeup.Signal(visits)
		case <-k.PeersChanged:
			wakeup.Signal(visits)
		case <-e.Calls():
		case <-due:
		case <-ctx.Done():
		}
	}
	endRepair()
}

// repairAfterLoss checks the new address of a node that has lost its former address. A node that has
// joined first writes the new address to the peers list. It blocks until that is done, or ctx ends.
func (k Keeper) repairAfterLoss(ctx context.Context, ip netip.Addr) {
	if k.Endpoint.ListsMove(ip) {
		k.Raft.Mover().PublishAddress(ctx, ip.String(), k.Endpoint.OwnAddresses())
	}
	k.Raft.Mover().CheckAddress(ctx)
}

// logEntry logs a change in the state of this node's entry, and returns the new state.
func (k Keeper) logEntry(before, now endpoint.EntryState) endpoint.EntryState {
	switch addr := k.Link.Addr(); {
	case now == before:
	case now == endpoint.EntryUnreached:
		k.Log.Warn("members cannot reach this node at its entry in the peers list", "addr", addr, "remedy", "correct the entry, or check the network")
	case now == endpoint.EntryContradicted:
		k.Log.Warn("this node's entry in the peers list contradicts Config.Advertise", "addr", addr, "remedy", "correct one of them")
	case now == endpoint.EntryAccepted && before != endpoint.EntryUntried:
		k.Log.Info("this node's entry in the peers list works now", "addr", addr)
	}
	return now
}

// watchEntry asks the cluster to list this node's address again whenever its entry has a placeholder,
// until ctx ends. It also passes each change of the list on to followCalls.
func (k Keeper) watchEntry(ctx context.Context) {
	for change := range k.List.Watch(ctx) {
		wakeup.Signal(k.PeersChanged)
		if self, err := change.Current.Get(k.Endpoint.Self.Name); err != nil || !peerlist.HasVacated(self) {
			continue
		}

		host := k.Endpoint.Self.Host()
		if k.Endpoint.IsMovable() {
			host = k.Link.Addr().Addr().String()
		}
		k.Raft.Mover().ReclaimAddress(ctx, host)
	}
}

// advertise announces another address of this node. announce passes a new control address to gossip.
func (k Keeper) advertise(ctx context.Context, to endpoint.Address, announce func() error) {
	from := k.Endpoint.Advertised()
	k.Log.Info("this node advertises another address now",
		"host", k.Endpoint.Self.Host(), "from", from.Control, "to", to.Control, "message_port", to.MessagePort)
	k.Link.Advertise(to.Control)
	k.Endpoint.Moved(to)
	wakeup.Signal(k.addressChanged)

	if to.MessagePort != from.MessagePort {
		k.Gossip.SetMessagePort(to.MessagePort)
	}
	if to.Control == from.Control {
		return
	}
	if err := announce(); err != nil && ctx.Err() == nil {
		k.Log.Error("cannot announce the new address: restart this node", "error", err)
	}
}
