package endpoint

import (
	"context"
	"net/netip"
	"slices"
	"sync"

	"github.com/kith-go/kith/peers"
)

// A tool can write a wrong IP address into a list, and nothing in the list distinguishes that from a
// move. So members dial the node at the listed address and at the one that has worked, and the node
// compares the results (S23). A firewall or a partition fails both, and so moves no node.
//
// A node is on trial from its start until members confirm the address in its entry. Meanwhile it
// advertises the address that most of them reach. Afterwards it only reports whether a new entry would
// work. A node that starts with the entry that was confirmed in its last run has no trial.

// Poll is what members have found out about some addresses of this node.
type Poll struct {
	// Reached counts the members that reach this node at each address. It is empty if none has answered.
	Reached map[netip.Addr]int
	// Complete means that all members that were asked have answered.
	Complete bool
}

// EntryState says whether members reach this node at the IP address in its entry.
type EntryState int

// The states.
const (
	EntryAccepted  EntryState = iota // they do, or that cannot be checked
	EntryUntried                     // the address is new, and members are about to try it
	EntryUnreached                   // they do not, or fewer do than at another address
)

// entryCheck is what the node knows about the IP address in its entry. The zero value checks nothing.
type entryCheck struct {
	enabled  bool
	former   netip.AddrPort            // was confirmed in an earlier run; zero if none was
	fallback netip.Addr                // the IP address of former, if the node has started with another
	answered map[string]netip.AddrPort // where peers have answered in earlier runs

	mu        sync.Mutex // guards the fields below
	onTrial   bool
	at        netip.Addr     // is advertised; zero if the node has started with a host name
	confirmed netip.AddrPort // see Confirmed
	tried     netip.Addr     // the listed address of the last poll
	unreached bool           // the verdict on tried
	failures  int            // polls in a row in which tried has failed
}

// isDisplaced reports whether the node advertises its former address instead of its entry's. mu is held.
func (c *entryCheck) isDisplaced() bool { return c.onTrial && c.at == c.fallback }

// RecallEntry takes the control address at which members have last reached this node, and those at
// which its peers have last answered. Both may be zero. It must be called before the node listens,
// because it can change Bind. It blocks for a second at most.
func (e *Endpoint) RecallEntry(ctx context.Context, list *peers.Peers, confirmed netip.AddrPort, answered map[string]netip.AddrPort) {
	c := &e.entry
	c.former, c.answered = confirmed, answered

	listed := e.listedIP()
	if !e.IsStated() || e.FormerHost != "" || listed.IsValid() && listed != e.Advertise {
		return
	}

	if e.mustLeaveLoopback(ctx, list) {
		e.bindTo(netip.Addr{})
	}
	c.enabled = !e.bound.IsLoopback() // members on other machines could reach no new address
	if !listed.IsValid() {
		return
	}

	c.at, c.confirmed = listed, confirmed
	c.onTrial = c.enabled && e.cfg.Advertise == "" && confirmed != netip.AddrPortFrom(listed, e.Self.Control())
	if c.onTrial && confirmed.Addr() != listed {
		c.fallback = confirmed.Addr()
	}
}

// hasFormer reports whether the addresses of a machine include the one that was confirmed in an earlier run.
func (e *Endpoint) hasFormer(machine []netip.Addr) bool {
	ip := e.entry.former.Addr()
	return !ip.IsLoopback() && slices.Contains(machine, ip)
}

// ChecksEntry reports whether [Endpoint.CheckEntry] applies: the node's own list states its address,
// and it listens beyond loopback.
func (e *Endpoint) ChecksEntry() bool { return e.entry.enabled }

// FormerIP returns the address that was confirmed in an earlier run, if the node is on trial and its
// machine still has that address. The node then checks its entry before gossip starts.
func (e *Endpoint) FormerIP() (ip netip.Addr, ok bool) {
	c := &e.entry
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.former.Addr(), c.onTrial && e.hasFormer(e.cfg.Host.Addresses)
}

// Answered returns the control address at which a peer has last answered in an earlier run, zero if
// that is unknown.
func (e *Endpoint) Answered(name string) netip.AddrPort { return e.entry.answered[name] }

// FormerContacts returns where the peers have answered in earlier runs, by name. It returns nil on
// another machine, because a copy of the state directory with its own list must not call the original
// cluster. The caller must not change the result.
func (e *Endpoint) FormerContacts() map[string]netip.AddrPort {
	if !e.hasFormer(e.cfg.Host.PresentAddresses(e.cfg.Network)) {
		return nil
	}
	return e.entry.answered
}

// Confirmed returns the control address at which members have last reached this node, for
// [Endpoint.RecallEntry] at its next start. It is zero unless the node's list states its IP address.
func (e *Endpoint) Confirmed() netip.AddrPort {
	c := &e.entry
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.confirmed
}

// NoteCall takes the IP addresses of a connection that another node has opened to the control port.
// If there is no address to compare with, a call from another machine ends the trial without a poll.
// NoteCall does not block.
func (e *Endpoint) NoteCall(from, to netip.Addr) {
	c := &e.entry
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.onTrial && !c.fallback.IsValid() && to == c.at && !e.IsOwn(from) {
		c.onTrial, c.confirmed = false, netip.AddrPortFrom(to, e.Self.Control())
	}
}

// CheckEntry returns the IP address to advertise in place of current, given the node's entry in the
// current list. again means that the result can change while the list does not. poll blocks until
// members have tried the addresses, the last of which is current. CheckEntry calls it only if there is
// something to find out, and must not be called concurrently.
func (e *Endpoint) CheckEntry(list *peers.Peers, current netip.Addr, poll func([]netip.Addr) Poll) (next netip.Addr, again bool) {
	c, listed := &e.entry, e.ListedIP(list)
	candidates := c.candidates(listed, current)
	if len(candidates) == 0 {
		return current, false
	}

	others := slices.DeleteFunc(slices.Clone(candidates), func(ip netip.Addr) bool { return ip == current })
	result := poll(append(others, current))

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tried != listed {
		c.tried, c.unreached, c.failures = listed, false, 0
	}
	if len(result.Reached) == 0 {
		return current, true
	}

	// MaxFunc returns the first of equal candidates.
	best := slices.MaxFunc(candidates, func(a, b netip.Addr) int { return result.Reached[a] - result.Reached[b] })
	c.judge(result.Reached[listed], result.Reached[best])
	if !c.onTrial || result.Reached[best] == 0 {
		return current, c.onTrial || c.failures > 0
	}

	// A member that has not answered may reach only the former address, so the trial waits for it.
	c.at = best
	c.onTrial = best == c.fallback || !result.Complete && result.Reached[c.fallback] > 0
	if !c.onTrial || c.isDisplaced() {
		c.confirmed = netip.AddrPortFrom(best, e.Self.Control())
	}
	return best, c.onTrial || c.failures > 0
}

// candidates returns the addresses to compare, the preferred one first. It returns none if the entry
// needs no check.
func (c *entryCheck) candidates(listed, current netip.Addr) (all []netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if !listed.IsValid() || listed == current && (!c.onTrial || c.isDisplaced()) {
		c.tried, c.unreached, c.failures = listed, false, 0
		return nil
	}

	order := []netip.Addr{current, listed}
	switch {
	case c.isDisplaced():
		order = []netip.Addr{listed, current}
	case c.onTrial:
		order = append(order, c.fallback)
	}
	for _, ip := range order {
		if ip.IsValid() && !slices.Contains(all, ip) {
			all = append(all, ip)
		}
	}
	return all
}

// judge takes the numbers of members that reach the listed address and the best one. mu is held.
func (c *entryCheck) judge(listed, best int) {
	if listed > 0 && listed == best {
		c.unreached, c.failures = false, 0
		return
	}

	// One failure can be due to load, unless another address works or the entry has changed.
	c.failures++
	c.unreached = c.failures > 1 || best > 0 || c.former.IsValid()
}

// EntryState returns the state of the node's entry in a list. It does not block.
func (e *Endpoint) EntryState(list *peers.Peers) EntryState {
	c, listed := &e.entry, e.ListedIP(list)
	c.mu.Lock()
	defer c.mu.Unlock()

	switch {
	case !c.enabled || !listed.IsValid() || listed == c.at && (!c.onTrial || c.isDisplaced()):
		return EntryAccepted
	case listed == c.tried && c.unreached:
		return EntryUnreached
	case listed != c.at && (listed != c.tried || c.failures > 0):
		return EntryUntried
	}
	return EntryAccepted
}

// appliedIP returns the IP address that the node's entry can have without a restart, given the listed
// one. It is zero if the node has started with a host name, or if its list does not state its address.
func (c *entryCheck) appliedIP(listed netip.Addr) netip.Addr {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.isDisplaced() && listed.IsValid() { // it moves as soon as that works
		return listed
	}
	return c.at
}

// ListedIP returns this node's IP address in a list, zero if it has a host name or no entry there. An
// entry that has changed to localhost counts as 127.0.0.1, so that members try it.
func (e *Endpoint) ListedIP(list *peers.Peers) netip.Addr {
	self, err := list.Get(e.Self.Name)
	switch {
	case err != nil:
		return netip.Addr{}
	case self.IPAddr == "" && self.IsLoopback() && !e.Self.IsLoopback():
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return ipOf(self)
}

// StatesHost reports whether Config.Bind or Config.Advertise must change with the node's address.
func (e *Endpoint) StatesHost() bool { return e.cfg.JoinHost() != "" }
