package upkeep

import (
	"context"
	"net/netip"
	"sync"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/internal/wakeup"
)

// maintainAddress corrects and checks the address at which other nodes reach this one. It blocks
// until ctx ends.
func (n Node) maintainAddress(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	if n.Endpoint.MustPublish() {
		wg.Go(func() { n.Raft.Mover().PublishAddress(ctx, n.Endpoint.ConfiguredHost(), n.Endpoint.OwnAddresses()) })
	}

	if n.Endpoint.ChecksEntry() {
		wg.Go(func() { n.followEntry(ctx) })
	}

	doubts := make(chan struct{}, 1)
	doubt := func() { wakeup.Signal(doubts) }
	if n.Endpoint.IsDoubtful() {
		doubt()
	}
	wg.Go(func() {
		ask := func(ip netip.Addr) endpoint.Reach { return n.askReach(ctx, ip) }
		moved := func(ip netip.Addr) { n.readvertise(ctx, ip, n.Gossip.Readvertise) }
		if n.Endpoint.IsMovable() {
			n.Raft.Mover().SettleAddress(ctx, n.Endpoint.OwnAddresses(), n.Endpoint.IsEdited, moved)
		}
		wg.Go(func() { n.reclaimAddress(ctx) })
		n.Endpoint.FollowName(ctx, ask, moved)
		n.Endpoint.FollowMachine(ctx, n.Link.Addr().Addr(), ask, moved, doubt)
	})

	for {
		select {
		case <-doubts:
			n.Raft.Mover().CheckAddress(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// reclaimAddress asks for this node's address whenever its entry has a placeholder, until ctx ends.
func (n Node) reclaimAddress(ctx context.Context) {
	for change := range n.List.Watch(ctx) {
		if self, err := change.Current.Get(n.Endpoint.Self.Name); err != nil || !peerlist.HasVacated(self) {
			continue
		}

		host := n.Endpoint.Self.Host()
		if n.Endpoint.IsMovable() {
			host = n.Link.Addr().Addr().String()
		}
		n.Raft.Mover().ReclaimAddress(ctx, host)
	}
}

func (n Node) askReach(ctx context.Context, ip netip.Addr) endpoint.Reach {
	switch reached, err := n.Raft.Mover().TryAddress(ctx, ip); {
	case err != nil:
		return endpoint.ReachUnknown
	case reached:
		return endpoint.Reachable
	}
	return endpoint.Unreachable
}

// readvertise announces another address of this node. announce passes it to gossip.
func (n Node) readvertise(ctx context.Context, ip netip.Addr, announce func() error) {
	n.Log.Info("this node advertises another address now",
		"host", n.Endpoint.Self.Host(), "from", n.Link.Addr().Addr(), "to", ip)

	n.Link.Advertise(ip)
	wakeup.Signal(n.addressChanged)
	if err := announce(); err != nil && ctx.Err() == nil {
		n.Log.Error("cannot announce the new address: restart this node", "error", err)
	}
}
