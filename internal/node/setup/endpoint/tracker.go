package endpoint

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

const (
	// callTime is how long the node remembers a call that has arrived at another address than the
	// advertised one. Visitors call more often than that.
	callTime = 12 * time.Second
	// settleTime is how long an uncertain choice must last before the node moves.
	settleTime = 2 * time.Second
	// machinePause is the time between two checks of the machine's addresses.
	machinePause = 5 * time.Second
	// maxCalls bounds the calls and host names that are remembered.
	maxCalls = 4096
)

// tracker collects what [situation.choose] needs.
type tracker struct {
	news chan struct{} // capacity 1; see Endpoint.Calls

	// Only Endpoint.Next and Endpoint.Moved use these fields, never concurrently.
	had, has bool      // whether the machine has ever had the current IP address, and had it in the last round
	wanted   Address   // the last choice
	due      time.Time // when wanted applies

	mu        sync.Mutex // guards the fields below
	current   Address
	former    Address            // see situation
	confirmed Address            // the latest advertised address at which a call has arrived
	machine   []netip.Addr       // see OwnAddresses
	calls     map[call]time.Time // when each call last arrived
	hosts     map[string]bool    // the names by which the node has been called
	tried     entry              // the entry of the last round
	deadline  time.Time          // for visitors to reach tried; zero if they have reached it, or there are no visitors
}

// NoteCall records a hello that this node has accepted. It does not block.
func (e *Endpoint) NoteCall(h link.Hello) {
	if h.To == "" || h.Name == h.To || h.Purpose == link.Join { // these may come through a load balancer
		return
	}

	t := &e.tracker
	t.mu.Lock()
	defer t.mu.Unlock()

	c := call{host: h.Host, at: h.At, messagePort: h.MessagePort}
	if h.RaftID != 0 {
		c.from = h.Name
	}

	if _, known := t.calls[c]; !known {
		if len(t.calls) >= maxCalls {
			return
		}
		wakeup.Signal(t.news)
	}

	t.calls[c] = time.Now()
	if len(t.hosts) < maxCalls {
		t.hosts[c.host] = true
	}
}

// Calls returns a channel that is signalled after a call that may change the result of Next. Only one
// goroutine may receive from it.
func (e *Endpoint) Calls() <-chan struct{} { return e.tracker.news }

// Advertised returns the address that the node advertises. It does not block.
func (e *Endpoint) Advertised() Address {
	e.tracker.mu.Lock()
	defer e.tracker.mu.Unlock()
	return e.tracker.current
}

// Moved records that the node advertises another address. It must not be called concurrently with Next.
func (e *Endpoint) Moved(to Address) {
	t := &e.tracker
	t.had = slices.Contains(e.presentAddresses(), to.Control.Addr())
	t.has = t.had

	t.mu.Lock()
	defer t.mu.Unlock()
	t.current = to
}

// AwaitLoss blocks until the machine has lost the advertised IP address and reaches other nodes from another
// one, or until ctx ends. source is [link.Link.Source].
func (e *Endpoint) AwaitLoss(ctx context.Context, source func() netip.Addr) {
	for wakeup.Sleep(ctx, machinePause) {
		ip, present := e.Advertised().Control.Addr(), e.presentAddresses()
		if slices.Contains(e.OwnAddresses(), ip) && !slices.Contains(present, ip) && slices.Contains(present, source()) {
			return
		}
	}
}

// Step is the result of [Endpoint.Next].
type Step struct {
	// Address is the one to advertise.
	Address
	// Lost means that the machine has lost the IP address that was advertised.
	Lost bool
	// Confirms means that the first call has arrived at the advertised address.
	Confirms bool
	// Wait is the time until Next must be called again. If it is 0, only an incoming call or different
	// arguments can change the result.
	Wait time.Duration
}

// Next chooses the address to advertise. visitors are the live members that call this node at its entry,
// and source is [link.Link.Source]. Next may wait for DNS, and must not be called concurrently.
func (e *Endpoint) Next(ctx context.Context, list *peers.Peers, visitors []string, source netip.Addr) Step {
	s := situation{visitors: visitors, own: e.presentAddresses(), source: source, stated: e.IsStated(), pinned: e.isPinned()}
	patience := late.From(ctx).Allow(callTime, late.Question)

	t := &e.tracker
	t.mu.Lock()
	s.entry = e.entryIn(list)
	t.describe(&s, list)
	settled := t.judgeEntry(s, patience)
	step := Step{Lost: s.lost, Wait: machinePause}
	if t.confirmed != s.current && s.isCalled() && !s.current.Control.Addr().IsLoopback() {
		t.confirmed, step.Confirms = s.current, true
	}
	t.mu.Unlock()

	if e.provisional && !s.isCalled() {
		s.named = e.changedRecord(ctx)
	}
	next, certain := s.choose()
	if step.Address = next; next != t.wanted {
		t.wanted, t.due = next, time.Now().Add(settleTime)
	}

	switch wait := time.Until(t.due); {
	case next != s.current && !certain && wait > 0:
		step.Address, step.Wait = s.current, wait
	case settled && (s.pinned || s.stated && s.entry.host == ""): // the machine's addresses do not matter
		step.Wait = 0
	}
	return step
}

// describe fills in s, in which own must already be set. It forgets the calls that no longer count. mu
// is held.
func (t *tracker) describe(s *situation, list *peers.Peers) {
	has := slices.Contains(s.own, t.current.Control.Addr()) || len(s.own) == 0 && t.has
	s.current, s.former, s.lost = t.current, t.former, t.had && !has
	justLost := s.lost && t.has
	if t.had, t.has = t.had || has, has; s.lost && len(s.own) > 0 {
		t.machine = s.own
	}

	maps.DeleteFunc(t.calls, func(c call, last time.Time) bool {
		if c.at != t.current.Control {
			return time.Since(last) > callTime
		}
		_, unlisted := list.Get(c.from)
		return justLost || c.from != "" && unlisted != nil
	})
	s.calls = slices.SortedFunc(maps.Keys(t.calls), func(a, b call) int { return a.at.Compare(b.at) })
}

// judgeEntry sets a deadline for the visitors, unless they have already called the node at its entry.
// It reports whether the node is at its entry, and awaits no call. mu is held.
func (t *tracker) judgeEntry(s situation, patience time.Duration) (settled bool) {
	accepted := s.listed() == s.current && s.isCalled() && (s.entry.host == "" || t.hosts[s.entry.host])
	if accepted || len(s.visitors) == 0 {
		t.deadline = time.Time{}
	} else if t.deadline.IsZero() || t.tried != s.entry {
		t.deadline = time.Now().Add(patience)
	}

	t.tried = s.entry
	return s.listed() == s.current && t.deadline.IsZero()
}

// leadsHere reports whether a call by a host name has arrived at the advertised address. mu is held.
func (t *tracker) leadsHere(host string) bool {
	for c := range t.calls {
		if c.host == host && c.at == t.current.Control {
			return true
		}
	}
	return false
}

// presentAddresses returns the addresses on which the node listens now, none if they are unknown.
func (e *Endpoint) presentAddresses() []netip.Addr {
	if e.cfg.Bind.IsValid() {
		return e.cfg.Host.Addresses
	}
	return e.cfg.Host.PresentAddresses(e.cfg.Network)
}

// isPinned reports whether the settings leave the node no choice of its IP address.
func (e *Endpoint) isPinned() bool { return e.cfg.advertised().IsValid() || e.bound.IsLoopback() }

// entryIn returns situation.entry. tracker.mu is held.
func (e *Endpoint) entryIn(list *peers.Peers) entry {
	t := &e.tracker
	self, err := list.Get(e.Self.Name)
	if err != nil || e.bound.IsLoopback() || e.contradicts(self) {
		return entry{}
	}

	ports := t.current
	if e.hasPorts(self) {
		ports = addressOf(self)
	}
	if ip, err := netip.ParseAddr(self.Host()); err == nil {
		return entry{Address: ports.withIP(ip.Unmap())}
	}
	return entry{self.Host(), ports.withIP(netip.Addr{})}
}

// addressOf returns the ports of an entry, without an IP address.
func addressOf(p *peers.Peer) Address {
	return Address{netip.AddrPortFrom(netip.Addr{}, p.Control()), p.Port}
}

// hasPorts reports whether the node listens on both ports of an entry. tracker.mu is held.
func (e *Endpoint) hasPorts(p *peers.Peer) bool {
	former := e.tracker.former
	return (p.Control() == e.Self.Control() || p.Control() == former.Control.Port()) && (p.Port == e.Self.Port || p.Port == former.MessagePort)
}

func (e *Endpoint) contradicts(p *peers.Peer) bool {
	return e.cfg.Advertise != "" && peerlist.Contradicts(p, e.cfg.Advertise)
}

// EntryState says whether members reach this node at its entry.
type EntryState int

// The states of an entry.
const (
	EntryAccepted     EntryState = iota // members reach it, or that cannot be checked
	EntryUntried                        // the entry is new, and members are about to try it
	EntryUnreached                      // some or all members do not reach it
	EntryContradicted                   // Config.Advertise names another host
)

// EntryState returns the state of the node's entry in a list that states addresses. If the node does
// not listen on the listed ports, only the host counts. EntryState does not block.
func (e *Endpoint) EntryState(list *peers.Peers) EntryState {
	self, err := list.Get(e.Self.Name)
	if err != nil || !e.checksEntry(list) {
		return EntryAccepted
	}

	t := &e.tracker
	t.mu.Lock()
	defer t.mu.Unlock()

	switch s := (situation{current: t.current, entry: e.entryIn(list)}); {
	case e.contradicts(self):
		return EntryContradicted
	case s.entry == t.tried && !t.deadline.IsZero() && time.Now().After(t.deadline):
		return EntryUnreached
	case s.listed() != s.current, s.entry.host != "" && s.entry.host != e.Self.Host() && !t.hosts[s.entry.host]:
		return EntryUntried
	}
	return EntryAccepted
}

// checksEntry reports whether other members can try the address that a list states for this node.
func (e *Endpoint) checksEntry(list *peers.Peers) bool {
	return e.IsStated() && e.FormerHost == "" && !e.bound.IsLoopback() && len(list.Peers) > 1
}

// StatesHost reports whether Config.Bind or Config.Advertise must change with the node's address.
func (e *Endpoint) StatesHost() bool { return e.cfg.JoinHost() != "" }
