package peerlist

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/base/phrase"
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

	r.away = isElsewhere(listed, self.Host(), machine)
}

// isElsewhere reports whether an entry names neither this host nor an address of this machine.
func isElsewhere(listed *peers.Peer, host string, machine []netip.Addr) bool {
	ip, _ := netip.ParseAddr(listed.IPAddr) // zero for a host name
	return !HasHost(listed, host) && !listed.IsLoopback() && !slices.Contains(machine, ip.Unmap())
}

// MayBeCopy reports whether a node without a list of its own must start away (S3). That is the case
// if the node no longer runs where it was listed, and all its seeds are new. The argument host is
// the host that the node was told to advertise, if any.
//
// A new address alone is not enough. The seeds of a member that has really moved may be outdated,
// and the member then needs the addresses of its last run.
func (b Base) MayBeCopy(name, host string, machine []netip.Addr, seeds []string) bool {
	listed, err := b.Read.Get(name)
	isKnown := func(seed string) bool { return slices.Contains(b.Seeds, seed) }
	return err == nil && isElsewhere(listed, host, machine) && len(b.Seeds) > 0 && !slices.ContainsFunc(seeds, isKnown)
}

// HideOthers returns a copy of list in which all peers except the named one have placeholders. A node
// with that list reaches only the members that it finds at its seeds, or that call it.
func HideOthers(list *peers.Peers, name string) *peers.Peers {
	list = list.Clone()
	for i, p := range list.Peers {
		if p.Name != name && !HasVacated(p) {
			list.Peers[i] = Vacate(list, p)
		}
	}
	return list
}

// StartWithoutList states that the node has no list of its own, and stores the agreed list and the
// seeds for its next start. If away is true, the node's first list comes from [HideOthers], and the
// node keeps that list until it knows a leader. StartWithoutList must be called before the first Edit.
func (r *Reconciler) StartWithoutList(seeds []string, away bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.listless, r.seeds, r.away = true, seeds, away
}

// checkAway clears away when that is due. mu is held.
func (r *Reconciler) checkAway() {
	if r.listless && r.hadLeader {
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

// FormerEntry returns this node's entry in the cluster's list, if the node is away and its own list leads to
// no other member, as with a founder that lists only itself. Otherwise it returns nil. Nothing tells such a
// node from a copy whose original is stopped, so it waits until a member calls it. The result must not be
// changed. FormerEntry does not block.
func (r *Reconciler) FormerEntry() *peers.Peer {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.away || r.listless || r.hadLeader || r.own == nil {
		return nil
	}

	former, _ := r.base.Agreed.Get(r.self.Name)
	for _, p := range r.base.Agreed.Sorted() {
		if former == nil && p.PID == r.self.PID { // it was also renamed
			former = p
		} else if _, err := r.own.Get(p.Name); err == nil && p.Name != r.self.Name {
			return nil
		}
	}
	return former
}

// IsAway reports whether this node must not dial the addresses of the agreed list; see StartAt. It
// does not block.
func (r *Reconciler) IsAway() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.away
}

// MoveCommand returns the command line that replaces one entry of the cluster's list by another.
func MoveCommand(from, to *peers.Peer) string {
	words := []string{"kith peers replace", from.Name}
	flag := func(name string, value any, needed bool) {
		if needed {
			words = append(words, "--"+name, phrase.Word(fmt.Sprint(value)))
		}
	}

	if to.Name != from.Name {
		words = append(words, to.Name)
	}
	flag("pid", to.PID, to.Name != from.Name || to.PID != from.PID)
	flag("ip", to.IPAddr, to.IPAddr != "")
	flag("domain", to.Domain, to.Domain != "")
	flag("hostname", to.Hostname, to.Hostname != "")
	flag("port", to.Port, true)
	flag("control-port", to.ControlPort, to.ControlPort != 0)
	flag("zone", to.Zone, to.Zone != "")
	return strings.Join(words, " ")
}
