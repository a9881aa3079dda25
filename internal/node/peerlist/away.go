package peerlist

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// StartAt takes the entry with which this node starts, and the addresses of its machine. It must be
// called before the node dials others.
//
// If the cluster has last listed the node at another host, which is not this machine, the state
// directory may be a copy, and the addresses in it lead to the original cluster (S3). The node is then
// away: it uses only its own list until it follows a leader there, and that leader has taken the list
// or has had moveTime to do so.
func (r *Reconciler) StartAt(self *peers.Peer, machine []netip.Addr) {
	r.mu.Lock()
	defer r.mu.Unlock()

	listed, err := r.base.Agreed.Get(self.Name)
	if err != nil { // it was renamed, or has never been a member
		r.away = r.base.Agreed != nil && !slices.ContainsFunc(r.base.Agreed.Peers, func(p *peers.Peer) bool { return HasHost(p, self.Host()) })
		return
	}

	ip, _ := netip.ParseAddr(listed.IPAddr) // zero for a host name
	r.away = !HasHost(listed, self.Host()) && !listed.IsLoopback() && !slices.Contains(machine, ip.Unmap())
}

// IsAway reports whether this node must not dial the addresses of the agreed list; see StartAt. It
// does not block.
func (r *Reconciler) IsAway() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.away
}
