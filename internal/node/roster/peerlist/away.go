package peerlist

import (
	"net/netip"
	"slices"
	"time"

	"github.com/kith-go/kith/peers"
)

// StartAt takes the entry with which this node starts, and the addresses of its machine. It must be
// called before the node dials others.
//
// If the cluster has last listed the node at another host, which is not this machine, the state
// directory may be a copy, and the addresses in it lead to the original cluster (S3). The node is then
// away: it uses only its own list until it follows a leader there that has taken the list. If its
// list is outdated, it is enough that the leader has listed this node's own entry for moveTime.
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

// checkAway clears away when that is due. mu is held.
func (r *Reconciler) checkAway() {
	if r.listless { // its list came from the cluster, so it has no other addresses
		r.away = false
	}
	if !r.away || !r.hadLeader || r.agreed == nil {
		return
	}

	if listed, err := r.agreed.Get(r.self.Name); r.homeSince.IsZero() && err == nil && HasHost(listed, r.self.Host()) {
		r.homeSince = time.Now()
	}
	r.away = len(r.differing) > 0 && (r.homeSince.IsZero() || time.Since(r.homeSince) < moveTime)
}

// IsAway reports whether this node must not dial the addresses of the agreed list; see StartAt. It
// does not block.
func (r *Reconciler) IsAway() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.away
}
