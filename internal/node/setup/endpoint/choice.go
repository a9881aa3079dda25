package endpoint

import (
	"cmp"
	"net/netip"
	"slices"
)

// A node cannot see which of its addresses work: lists have typos, names are stale, firewalls block
// ports, and machines have several networks. But each incoming hello (a call) names the address that
// the caller has dialled. So a node advertises an address at which calls arrive (S23).

// Address is where other nodes reach a node.
type Address struct {
	Control     netip.AddrPort
	MessagePort uint16
}

func (a Address) withIP(ip netip.Addr) Address {
	return Address{netip.AddrPortFrom(ip, a.Control.Port()), a.MessagePort}
}

// call is a hello that was meant for this node. link.Hello explains the fields.
type call struct {
	from        string // "" if the caller is not a member
	host        string
	at          netip.AddrPort
	messagePort uint16
}

// entry is what the list says about this node.
type entry struct {
	host    string // "" for an IP address
	Address        // without an IP address if there is a host name
}

// situation holds all inputs to the choice of an address.
type situation struct {
	current Address // the advertised address
	former  Address // the confirmed address of the last run; the node listens on its ports
	// entry is the node's entry, but with the ports of current if the node does not listen on the
	// listed ports. It is zero if the node is not listed, or cannot move to its entry.
	entry entry

	// calls has the recent calls, and all calls that have arrived at current.
	calls []call
	// visitors are the live members that call this node at its entry.
	visitors []string

	own    []netip.Addr // the machine's addresses
	source netip.Addr   // the local address of the node's latest connection
	named  netip.Addr   // the address of its host name, if that has changed since the start

	stated bool // see Endpoint.IsStated
	pinned bool // a setting determines the IP address
	lost   bool // the machine used to have the current IP address, and no longer has it
}

// choose returns the address to advertise. The first rule that applies decides:
//
//  1. The node moves to its entry when all its visitors have reached it there.
//  2. It stays at the current address if calls arrive there, unless that address is its entry and a
//     visitor reaches it only at another address.
//  3. It moves to another of its addresses at which calls arrive.
//  4. If it has lost its IP address, it takes the address that its list states, or else the source
//     address of its own connections.
//  5. It follows its host name.
//
// The result is certain if visitors have confirmed it. Otherwise calls may still be on their way.
func (s situation) choose() (next Address, certain bool) {
	listed := s.listed()
	if listed != s.current && s.isEntryReached() {
		return listed, len(s.visitors) > 0
	}

	called := s.isCalled()
	for _, c := range s.calls {
		if other, ok := s.addressOf(c); ok && other != listed && (!called || s.isShutOut(c)) {
			return other, false
		}
	}

	switch ip := s.entry.Control.Addr(); {
	case called || s.pinned:
	case s.lost && s.stated && ip.IsGlobalUnicast():
		return listed, false
	case s.lost && slices.Contains(s.own, s.source):
		return s.current.withIP(s.source), false
	case !s.lost && s.named.IsValid():
		return s.current.withIP(s.named), false
	}
	return s.current, false
}

// listed returns the address that the node has when it is at its entry.
func (s situation) listed() Address {
	if s.entry == (entry{}) {
		return s.current
	}
	return s.entry.withIP(cmp.Or(s.entry.Control.Addr(), s.current.Control.Addr()))
}

// isCalled reports whether a call has arrived at the current address.
func (s situation) isCalled() bool {
	return slices.ContainsFunc(s.calls, func(c call) bool { return c.at == s.current.Control })
}

// isEntryReached reports whether calls have come through the entry, one from each visitor.
func (s situation) isEntryReached() bool {
	lacksCall := func(visitor string) bool {
		return !slices.ContainsFunc(s.calls, func(c call) bool { return c.from == visitor && s.usesEntry(c) })
	}
	return slices.ContainsFunc(s.calls, s.usesEntry) && !slices.ContainsFunc(s.visitors, lacksCall)
}

// usesEntry reports whether a call shows that the entry works. Only visitors try a new message port.
func (s situation) usesEntry(c call) bool {
	e := s.entry
	if e.MessagePort != s.current.MessagePort && e.MessagePort != c.messagePort && len(s.visitors) > 0 {
		return false
	}
	return c.at == e.Control || e.host != "" && c.host == e.host && c.at.Port() == e.Control.Port()
}

// isShutOut reports whether a call is from a visitor that was away when the node moved to its entry,
// and has not reached the node there. All addresses of one host name count as the same address.
func (s situation) isShutOut(c call) bool {
	atCurrent := func(other call) bool { return other.from == c.from && other.at == s.current.Control }
	left := c.at.Port() != s.current.Control.Port() || s.entry.Control.Addr().IsValid()
	return s.listed() == s.current && left && slices.Contains(s.visitors, c.from) && !slices.ContainsFunc(s.calls, atCurrent)
}

// addressOf returns the address at which a call has arrived, and whether the node may advertise it. The
// node does not advertise an unknown IP address, which may belong to a load balancer.
func (s situation) addressOf(c call) (_ Address, ok bool) {
	ports, ip := s.current, c.at.Addr()
	if c.at.Port() != ports.Control.Port() {
		ports = s.former
	}

	switch {
	case c.at.Port() != ports.Control.Port() || !ip.IsGlobalUnicast():
	case s.pinned:
		ok = ip == s.current.Control.Addr()
	default:
		byName := c.from != "" && c.host != "" && c.host == s.entry.host
		ok = byName || slices.Contains(s.own, ip) || ip == s.former.Control.Addr() && !s.lost
	}
	return ports.withIP(ip), ok
}
