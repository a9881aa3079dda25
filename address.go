package kith

import "net/netip"

// maintainAddress starts the goroutines that correct and check the address at which other nodes
// reach this one. They end when it is settled.
func (n *Node) maintainAddress() {
	n.wg.Go(func() { n.endpoint.FollowName(n.running, n.readvertise) })

	if n.endpoint.FormerHost != "" {
		n.wg.Go(func() { n.raft.PublishAddress(n.running) })
	}
	if n.endpoint.IsDoubtful() {
		n.wg.Go(func() { n.raft.CheckAddress(n.running) })
	}
}

// readvertise announces the address that this node's name resolves to now.
func (n *Node) readvertise(ip netip.Addr) {
	n.log.Info("this node's name resolves to another address now", "host", n.endpoint.Self.Host(), "from", n.link.Addr().Addr(), "to", ip)

	n.link.Advertise(ip)
	if err := n.gossip.Readvertise(); err != nil && n.running.Err() == nil {
		n.log.Error("cannot announce the new address: restart this node", "error", err)
	}
}
