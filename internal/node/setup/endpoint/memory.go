package endpoint

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/kith-go/kith/peers"
)

// Memory is what a node remembers about addresses between its runs. It is part of a file in the state
// directory, and all of it may be missing.
type Memory struct {
	// Own are the addresses of its machine that this node has advertised, the latest first. They let
	// the node distinguish a move from NAT and from an edit of its entry.
	Own []netip.Addr `json:"own,omitempty"`
	// Machine lists all addresses that the machine had when it had Own[0].
	Machine []netip.Addr `json:"machine,omitempty"`
	// Confirmed is the control address at which this node was last called, if its list states addresses.
	Confirmed netip.AddrPort `json:"confirmed,omitzero"`
	// MessagePort and Advertise are the node's message port and Config.Advertise at that time.
	MessagePort uint16 `json:"message_port,omitempty"`
	Advertise   string `json:"advertise,omitempty"`
	// Answered has the control addresses at which its peers have last answered, by name.
	Answered map[string]netip.AddrPort `json:"answered,omitempty"`
}

// maxOwnAddresses bounds Memory.Own. Several are kept because a cache can be several moves behind.
const maxOwnAddresses = 4

// Remember returns m with this node's present addresses. It does not change m.Answered.
func (e *Endpoint) Remember(m Memory) Memory {
	t := &e.tracker
	t.mu.Lock()
	ip, confirmed := t.current.Control.Addr(), t.confirmed
	t.mu.Unlock()

	if !e.IsStated() {
		m.Confirmed, m.MessagePort, m.Advertise = netip.AddrPort{}, 0, ""
	} else if confirmed.Control.IsValid() {
		m.Confirmed, m.MessagePort, m.Advertise = confirmed.Control, confirmed.MessagePort, e.cfg.Advertise
	}
	if !e.hasMessages { // the program may use that port for its own sockets
		m.MessagePort = 0
	}

	if !e.IsMovable() && (e.listedIP().IsValid() || e.Self.IsLoopback()) {
		return m
	}
	if machine := e.OwnAddresses(); slices.Contains(machine, ip) {
		if e.cfg.Origin == Written && e.IsMovable() { // the file may have that address at the next start too
			m.Own = withLatest(m.Own, e.listedIP())
		}
		m.Own, m.Machine = withLatest(m.Own, ip), machine
	}
	return m
}

// withLatest returns Memory.Own with ip in front. It does not change own.
func withLatest(own []netip.Addr, ip netip.Addr) []netip.Addr {
	former := slices.DeleteFunc(slices.Clone(own), func(other netip.Addr) bool { return other == ip })
	return slices.Insert(former[:min(len(former), maxOwnAddresses-1)], 0, ip)
}

// formerIP returns the IP address at which the node was last called, zero if that is unknown.
func (m Memory) formerIP() netip.Addr {
	if m.Confirmed.IsValid() || len(m.Own) == 0 {
		return m.Confirmed.Addr()
	}
	return m.Own[0]
}

// hasFormerIP reports whether the machine has the address at which the node was last called.
func (e *Endpoint) hasFormerIP() bool {
	ip := e.cfg.Last.formerIP()
	return !ip.IsLoopback() && slices.Contains(e.cfg.Host.Addresses, ip)
}

// recallOwn corrects Advertise with the addresses that the machine had in earlier runs.
func (e *Endpoint) recallOwn(records []netip.Addr) {
	switch former := e.cfg.Last.Own; {
	case len(former) == 0:
	case e.MayHaveMoved() && slices.Contains(former, e.Advertise): // a machine behind NAT never had that address
		e.Advertise = closestAddress(e.cfg.Host.Addresses, e.Advertise, e.Advertise)
	case len(records) > 1 && !e.provisional && former[0].Is4() == e.Advertise.Is4():
		e.Advertise = closestAddress(records, former[0], e.Advertise) // the network of the last run
	case !e.provisional:
	case e.IsOwn(e.Advertise): // a guess: the name has not resolved
		e.Advertise = closestAddress(e.cfg.Host.Addresses, former[0], e.Advertise)
	case slices.Contains(former, e.Advertise):
		e.Advertise = closestAddress(e.cfg.Host.Addresses, e.record, e.record)
		e.cfg.Log.Info("this node's name still resolves to its former address",
			"host", e.Self.Host(), "former", e.record, "addr", e.Advertise)
	}
}

// recallConfirmed makes a node whose entry has changed start where it was last called.
func (e *Endpoint) recallConfirmed(list *peers.Peers) {
	last, former := e.cfg.Last, &e.tracker.former
	*former = addressOf(e.Self).withIP(last.formerIP())
	if !e.checksEntry(list) {
		return
	}

	if e.hasFormerIP() && !e.isPinned() && (e.listedIP().IsValid() || e.Self.IsLoopback() || e.provisional) {
		e.Advertise = last.formerIP()
	}
	if e.Advertise != last.Confirmed.Addr() {
		return
	}
	if port := last.Confirmed.Port(); !e.isListedPort(list, port) {
		former.Control = last.Confirmed
	}
	if !e.isListedPort(list, last.MessagePort) {
		former.MessagePort = cmp.Or(last.MessagePort, former.MessagePort)
	}
}

// FormerContacts returns the addresses at which the peers have answered in earlier runs, by name. It
// returns nil if both the machine and the entry have another address now, because a copy of the state
// directory with its own list must not dial the original cluster. The caller must not change the
// result.
func (e *Endpoint) FormerContacts() map[string]netip.AddrPort {
	if former := e.cfg.Last.formerIP(); e.IsStated() && former.IsValid() && (e.hasFormerIP() || ipOf(e.cfg.Self) == former) {
		return e.cfg.Last.Answered
	}
	return nil
}

// Answered returns the control address at which a peer has last answered in an earlier run, zero if
// that is unknown.
func (e *Endpoint) Answered(name string) netip.AddrPort { return e.cfg.Last.Answered[name] }
