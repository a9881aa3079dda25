package placement

import (
	"net/netip"
	"slices"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// Facts are what a member knows when it decides.
type Facts struct {
	// List is the member's current peers list.
	List *peers.Peers
	// Recorded means that List only records addresses: no file, server or program states them.
	Recorded bool
	// Members are the names of the voters and learners. A listed node that is not among them may
	// still be starting.
	Members []string
	// Waiting is the result of [Waiting.Requests].
	Waiting []Request
	// Probed has the results of the probes that [Decide] has asked for.
	Probed []Result
}

// Request is a request to join or to move, and the process that has made it.
type Request struct {
	peerlist.JoinRequest
	Name        string
	Incarnation uint64
	// From is the source of the connection, and Via the entry of the member that was asked. A request
	// with Advertise and IfListed needs neither.
	From netip.Addr
	Via  *peers.Peer
}

// Probe asks whether the node of an entry runs at the entry's address, as a member of this cluster.
type Probe struct {
	Name, Addr string
	// Except is an incarnation whose answer is ignored, or 0 to accept any incarnation.
	Except uint64
}

// Result is the answer to a probe.
type Result struct {
	Probe
	Runs bool
}

// runs returns the result of a probe. If the probe has not run yet, runs returns that probe as
// needed.
func (f Facts) runs(entry *peers.Peer, except uint64) (runs bool, needed *Probe) {
	probe := Probe{Name: entry.Name, Addr: entry.ControlEndpoint(), Except: except}
	if i := slices.IndexFunc(f.Probed, func(r Result) bool { return r.Probe == probe }); i >= 0 {
		return f.Probed[i].Runs, nil
	}
	return false, &probe
}

// entries returns the node's current entry, and the entry that it asks for. Each may be nil.
func (r Request) entries(list *peers.Peers) (own, wanted *peers.Peer) {
	return r.Change(list, r.Via, r.Name, r.From)
}

// addTo returns the list with the entry that the node asks for, if that collides with no other.
func (r Request) addTo(list *peers.Peers) (*peers.Peers, error) {
	return r.Join(list, r.Via, r.Name, r.From)
}

// moves reports whether wanted has an address that own does not have.
func moves(own, wanted *peers.Peer) bool {
	return wanted != nil && (own == nil || own.ControlEndpoint() != wanted.ControlEndpoint())
}

// find returns the request of the node with this name.
func find(requests []Request, name string) (_ Request, found bool) {
	if i := slices.IndexFunc(requests, func(r Request) bool { return r.Name == name }); i >= 0 {
		return requests[i], true
	}
	return Request{}, false
}
