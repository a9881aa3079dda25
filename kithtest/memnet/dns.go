package memnet

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// DNS describes how the lookups of a host are answered. The zero value gives the current names of
// the network at once. It does not affect IP addresses and localhost.
type DNS struct {
	// Silent makes lookups block until their context ends, or the host gets another DNS.
	Silent bool
	// Failing makes lookups fail at once with a temporary *net.DNSError, as after SERVFAIL.
	Failing bool
	// Names replaces the names of the network unless it is nil, as an outdated cache does; see
	// [Network.Names]. With an empty map every name is unknown.
	Names map[string][]netip.Addr
}

// Names returns a copy of the names that [Network.SetName] has set, with their addresses.
func (n *Network) Names() map[string][]netip.Addr {
	n.mu.Lock()
	defer n.mu.Unlock()
	return cloneNames(n.names)
}

func cloneNames(names map[string][]netip.Addr) map[string][]netip.Addr {
	if names == nil {
		return nil
	}

	clone := make(map[string][]netip.Addr, len(names))
	for name, addrs := range names {
		clone[canonicalName(name)] = slices.Clone(addrs)
	}
	return clone
}

// SetDNS sets how the lookups of this host are answered, including lookups by Dial and lookups that
// are blocked. [Network.Heal] does not change it.
func (h *Host) SetDNS(dns DNS) {
	dns.Names = cloneNames(dns.Names)

	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.dns = dns
	h.lookups.cond.Broadcast()
}

// Resolve returns the addresses of a host. An IP address resolves to itself, a name to the addresses
// from [Network.SetName], and localhost to the loopback address. An unknown name is a *net.DNSError
// with IsNotFound. Of all faults, only [Host.SetDNS] affects it.
func (h *Host) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{canonical(addr)}, nil
	}

	h.net.mu.Lock()
	defer h.net.mu.Unlock()

	name, names := canonicalName(host), h.net.names
	if name != "localhost" {
		if err := h.awaitDNSLocked(ctx, host); err != nil {
			return nil, err
		}
		if h.dns.Names != nil {
			names = h.dns.Names
		}
	}

	if addrs := names[name]; len(addrs) > 0 {
		return slices.Clone(addrs), nil
	}
	if name == "localhost" {
		return []netip.Addr{loopback(h.addr)}, nil
	}
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// awaitDNSLocked waits while the host's DNS is silent, and returns an error if the lookup must fail.
func (h *Host) awaitDNSLocked(ctx context.Context, host string) error {
	if h.dns.Silent {
		defer context.AfterFunc(ctx, h.lookups.wake)()
	}

	for h.dns.Silent {
		switch err := ctx.Err(); {
		case h.net.closed:
			return net.ErrClosed
		case err == context.DeadlineExceeded:
			return &net.DNSError{UnwrapErr: err, Err: "i/o timeout", Name: host, IsTimeout: true, IsTemporary: true}
		case err != nil:
			return &net.DNSError{UnwrapErr: err, Err: "operation was canceled", Name: host}
		}
		h.lookups.wait()
	}

	if h.dns.Failing {
		return &net.DNSError{Err: "server misbehaving", Name: host, IsTemporary: true}
	}
	return nil
}
