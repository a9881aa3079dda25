package peerlist

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// CheckLoopback returns an error if the request would list the named node at a loopback address,
// although some member runs on another machine. via is the member that received the request. from
// and to are the source and destination addresses of the connection. An entry that already has a
// loopback address may keep it.
func (r JoinRequest) CheckLoopback(list *peers.Peers, via *peers.Peer, name string, from, to netip.Addr) error {
	if !(&peers.Peer{Domain: r.Advertise}).IsLoopback() || via.IsLoopback() {
		return nil
	}
	if before, err := list.Get(name); err == nil && before.IsLoopback() {
		return nil
	}

	isLocal := func(ip netip.Addr) bool { return ip.IsLoopback() || ip == from || slices.Contains(r.Addresses, ip) }
	remote := via
	if isLocal(to) {
		// Host names are not resolved, and a running node does not state the addresses of its machine.
		i := slices.IndexFunc(list.Peers, func(p *peers.Peer) bool {
			ip, err := netip.ParseAddr(p.Host())
			return err == nil && p.Name != name && !isLocal(ip.Unmap()) && !HasHost(p, via.Host())
		})
		if i < 0 || len(r.Addresses) == 0 {
			return nil
		}
		remote = list.Peers[i]
	}

	return fmt.Errorf("%s runs on another machine, and cannot reach %s at the loopback address %s: "+
		"set Config.Bind (--bind) or Config.Advertise (--advertise) to an address that members reach", remote.Name, name, r.Advertise)
}
