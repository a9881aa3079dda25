// Package connlimit bounds the number of connections that a listener serves, per remote address and
// in total, so that clients cannot exhaust file descriptors or memory. Connections from reserved
// addresses, which belong to peers, do not count in the total.
package connlimit

import (
	"errors"
	"net/netip"
	"sync"
)

var (
	// ErrHost means that the remote address has too many connections.
	ErrHost = errors.New("too many connections from this address")
	// ErrTotal means that unreserved addresses together have too many connections.
	ErrTotal = errors.New("too many connections")
)

// maxReserved bounds the number of reserved addresses. It is somewhat more than a cluster has
// nodes, with 1,024 peers and as many observers. The addresses of nodes that have gone stay until
// the limit is reached.
const maxReserved = 2560

// Limiter counts connections by remote address. Its methods are safe for concurrent use.
type Limiter struct {
	perHost, total int

	mu         sync.Mutex // guards the fields below
	hosts      map[netip.Addr]int
	unreserved int // connections from addresses that are not reserved
	reserved   map[netip.Addr]bool
	raised     map[netip.Addr]int // limits above perHost
}

// New returns a limiter that admits up to perHost connections from each address, and up to
// total connections from all unreserved addresses together.
func New(perHost, total int) *Limiter {
	return &Limiter{perHost: perHost, total: total, hosts: map[netip.Addr]int{}, reserved: map[netip.Addr]bool{}}
}

// Enter counts a new connection from host. If it exceeds a limit, Enter returns [ErrHost] or [ErrTotal], and the
// caller must close the connection. Otherwise the caller must call [Limiter.Leave] when the connection has ended.
func (l *Limiter) Enter(host netip.Addr) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.hosts[host] >= max(l.perHost, l.raised[host]):
		return ErrHost
	case !l.reserved[host] && l.unreserved >= l.total:
		return ErrTotal
	}
	l.hosts[host]++
	if !l.reserved[host] {
		l.unreserved++
	}
	return nil
}

// Leave stops counting a connection from host.
func (l *Limiter) Leave(host netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.reserved[host] {
		l.unreserved--
	}
	if l.hosts[host]--; l.hosts[host] == 0 {
		delete(l.hosts, host)
	}
}

// Reserve excludes current and future connections from host from the total. When too many addresses
// are reserved, an address without connections loses its reservation.
func (l *Limiter) Reserve(host netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reserved[host] || len(l.reserved) >= maxReserved && !l.releaseIdle() {
		return
	}
	l.reserved[host] = true
	l.unreserved -= l.hosts[host]
}

// releaseIdle releases an address that has no connections, if there is one. mu is held.
func (l *Limiter) releaseIdle() bool {
	for host := range l.reserved {
		if l.hosts[host] == 0 {
			delete(l.reserved, host)
			return true
		}
	}
	return false
}

// Raise admits up to limit connections from host. They still count in the total. When too many
// addresses have a raised limit, the earlier addresses lose their raised limit.
func (l *Limiter) Raise(host netip.Addr, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.raised == nil || len(l.raised) >= maxReserved {
		l.raised = make(map[netip.Addr]int)
	}
	l.raised[host] = limit
}

// Release undoes Reserve: connections from host count in the total again.
func (l *Limiter) Release(host netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reserved[host] {
		delete(l.reserved, host)
		l.unreserved += l.hosts[host]
	}
}

// IsRaised reports whether host has a raised limit.
func (l *Limiter) IsRaised(host netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.raised[host] > 0
}

// Len returns the number of open connections.
func (l *Limiter) Len() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, open := range l.hosts {
		n += open
	}
	return n
}

// Host returns the IP address in "ip:port", without a zone and with IPv4-mapped IPv6 as IPv4.
// If address has another form, the result is the zero netip.Addr.
func Host(address string) netip.Addr {
	ap, err := netip.ParseAddrPort(address)
	if err != nil {
		return netip.Addr{}
	}
	return ap.Addr().Unmap().WithZone("")
}

// Budget returns a sensible total for one listener: a quarter of this process's file descriptor
// limit, but at least 32 and at most 4096.
func Budget() int { return min(max(descriptors()/4, 32), 4096) }
