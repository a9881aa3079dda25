package placement

import (
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// Apply carries out a final decision on a list, which may be newer than Facts.List. It returns the next
// list and a zero reply, or list itself and the reply with which the request ends. It does not change
// list, and returns the same pointer if no entry changes, as always for a clone.
func (d Decision) Apply(list *peers.Peers) (*peers.Peers, peerlist.JoinReply) {
	if d.Verdict == Clone {
		return list, d.replyToClone(list)
	}

	r := d.Request
	yields := d.Verdict == NextPort || d.Verdict == Refuse || !d.insists()
	if yields {
		r.KeepPort = false
	}
	next, err := r.addTo(list)
	if err == nil {
		return next, peerlist.JoinReply{}
	}

	own, wanted := r.entries(list)
	occupant := peerlist.Occupant(list, wanted)
	if yields || occupant == nil || !moves(own, wanted) {
		return list, peerlist.RejectEverywhere(err)
	}

	entries := append([]*peers.Peer{wanted}, d.displaced(list, occupant)...)
	if next, err := peerlist.Replace(list, entries); err == nil {
		return next, peerlist.JoinReply{}
	}
	return list, peerlist.Reject(true, "the peers list has %[1]s at %[2]s, the address of %[3]s: "+
		"start %[1]s at its new address or, if it is gone, run `kith peers remove %[1]s` on a member",
		occupant.Name, occupant.ControlEndpoint(), wanted.Name)
}

// displaced returns the new entries of the other nodes that move in the same edit.
func (d Decision) displaced(list *peers.Peers, occupant *peers.Peer) (entries []*peers.Peer) {
	if d.Verdict == Vacate && occupant.Name == d.occupant.Name { // a different occupant has not been probed
		return []*peers.Peer{peerlist.Vacate(list, occupant)}
	}

	for _, partner := range d.partners {
		if own, wanted := partner.entries(list); own != nil { // a partner that was removed stays removed
			entries = append(entries, wanted)
		}
	}
	return entries
}

func (d Decision) replyToClone(list *peers.Peers) peerlist.JoinReply {
	r := d.Request
	if private, err := r.addTo(list); err == nil && r.HasRun && r.Rename == "" {
		return peerlist.JoinReply{Peers: private}
	}

	reply := peerlist.Reject(false, "%s still runs at %s: stop it or, if this machine is a clone, "+
		"give this node an empty state directory and its own name", d.own.Name, d.own.ControlEndpoint())
	reply.Everywhere = true
	return reply
}
