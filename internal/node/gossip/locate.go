package gossip

import (
	"fmt"
	"math/rand/v2"
	"net/netip"

	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// Moved reports whether a live member certainly runs at another address than the list says.
func Moved(p *peers.Peer, addr netip.AddrPort) bool {
	if p.Control() != 0 && p.Control() != addr.Port() {
		return true
	}
	ip, err := netip.ParseAddr(p.Host())
	return err == nil && ip.Unmap() != addr.Addr()
}

// Locate returns the control address of the named peer, from the list or else from gossip. The two
// addresses can differ: the list may have changed before the peer restarted, or gossip may not know
// about the restart yet. Locate then picks either address with equal probability, and callers
// retry.
func Locate(list *peers.Peers, members []membership.Member, name string) (string, error) {
	p, err := list.Get(name)
	m, _ := membership.View{Members: members}.Find(name)
	if m.Addr.IsValid() && (err != nil || m.Status == membership.StatusAlive && Moved(p, m.Addr) && rand.IntN(2) == 0) {
		return m.Addr.String(), nil
	}
	if err == nil {
		return p.ControlEndpoint(), nil
	}
	return "", fmt.Errorf("kith: %s is neither in the peers list nor known to gossip", name)
}

// SeedPeers returns the peers that gossip contacts: all but this node.
func SeedPeers(list *peers.Peers, self string) (seeds []membership.SeedPeer) {
	for _, p := range list.Sorted() {
		if p.Name != self {
			seeds = append(seeds, membership.SeedPeer{Name: p.Name, Addr: p.ControlEndpoint()})
		}
	}
	return seeds
}
