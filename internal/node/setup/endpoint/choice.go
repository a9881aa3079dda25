package endpoint

import (
	"cmp"
	"net/netip"
	"slices"
)

// A node cannot see which of its addresses work: lists have typos, names are stale, firewalls block
// ports, and machines have several networks. Its callers can, and each hello names the address that
// was dialled. So a node advertises an address at which it is called (S23).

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
	assumed     bool // the caller runs release 0.12.0, which names no address
}

// entry is what the list says about this node.
type entry struct {
	host    string // "" for an IP address
	Address        // without an IP address if there is a host name
}

// situation is all that the choice of an address depends on.
type situation struct {
	current Address // is advertised
	former  Address // was confirmed in the last run; the node listens on its ports
	// entry has the ports of current if the node does not listen on the listed ones. It is zero if
	// the node is not listed, or cannot move there.
	entry entry

	// calls are the recent ones, and all that have arrived at current.
	calls []call
	// visitors are the live members that call this node at its entry.
	visitors []string

	own    []netip.Addr // of the machine
	source netip.Addr   // of the node's latest connection
	named  netip.Addr   // of its host name, if that has changed since the start

	stated bool // see Endpoint.IsStated
	pinned bool // a setting determines the IP address
	lost   bool // the machine has had the current IP address, and has it no more
}

// choose returns the address to advertise. The first rule that applies counts:
//
//  1. The node moves to its entry when all its visitors have reached it there.
//  2. It stays where it is called, unless it is at its entry and a visitor gets through only elsewhere.
//  3. It takes another of its addresses at which it is called.
//  4. If it has lost its IP address, it takes the stated one, or else the source of its own calls.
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
	return c.at == e.Control || e.host != "" && (c.host == e.host || c.assumed) && c.at.Port() == e.Control.Port()
}

// isShutOut reports whether a call is from a visitor that was away when the node moved to its entry,
// and has not reached it there. The addresses of one host name are equally good.
func (s situation) isShutOut(c call) bool {
	atCurrent := func(other call) bool { return other.from == c.from && other.at == s.current.Control }
	left := c.at.Port() != s.current.Control.Port() || s.entry.Control.Addr().IsValid()
	return s.listed() == s.current && left && slices.Contains(s.visitors, c.from) && !slices.ContainsFunc(s.calls, atCurrent)
}

// addressOf returns where a call has arrived, and whether the node may advertise that. An unknown IP
// address may belong to a load balancer.
func (s situation) addressOf(c call) (_ Address, ok bool) {
	ports, ip := s.current, c.at.Addr()
	if c.at.Port() != ports.Control.Port() {
		ports = s.former
	}

	switch {
	case c.assumed || c.at.Port() != ports.Control.Port() || !ip.IsGlobalUnicast():
	case s.pinned:
		ok = ip == s.current.Control.Addr()
	default:
		byName := c.from != "" && c.host != "" && c.host == s.entry.host
		ok = byName || slices.Contains(s.own, ip) || ip == s.former.Control.Addr() && !s.lost
	}
	return ports.withIP(ip), ok
}
