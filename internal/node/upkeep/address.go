package upkeep

import (
	"context"
	"net/netip"
	"sync"

	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/internal/wakeup"
)

// maintainAddress corrects and checks the address at which other nodes reach this one. It blocks
// until the address is settled or ctx ends.
func (n Node) maintainAddress(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()

	if n.Endpoint.FormerHost != "" {
		wg.Go(func() { n.Raft.PublishAddress(ctx) })
	}
	if n.Endpoint.IsDoubtful() {
		wg.Go(func() { n.Raft.CheckAddress(ctx) })
	}

	ask := func(ip netip.Addr) endpoint.Reach { return n.askReach(ctx, ip) }
	n.Endpoint.FollowName(ctx, ask, func(ip netip.Addr) { n.readvertise(ctx, ip) })
}

func (n Node) askReach(ctx context.Context, ip netip.Addr) endpoint.Reach {
	switch reached, err := n.Raft.TryAddress(ctx, ip); {
	case err != nil:
		return endpoint.ReachUnknown
	case reached:
		return endpoint.Reachable
	}
	return endpoint.Unreachable
}

// readvertise announces another address of this node.
func (n Node) readvertise(ctx context.Context, ip netip.Addr) {
	n.Log.Info("this node advertises another address now",
		"host", n.Endpoint.Self.Host(), "from", n.Link.Addr().Addr(), "to", ip)

	n.Link.Advertise(ip)
	wakeup.Signal(n.addressChanged)
	if err := n.Gossip.Readvertise(); err != nil && ctx.Err() == nil {
		n.Log.Error("cannot announce the new address: restart this node", "error", err)
	}
}
