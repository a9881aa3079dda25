package ratelimit

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// ByAddress returns a function for [Limiter.Middleware] that takes the sender's IPv4 address, or its
// IPv6 /64, as the client.
//
// Behind load balancers, pass their networks, or all requests count as the balancers' own:
//
//	ratelimit.ByAddress(netip.MustParsePrefix("10.0.1.0/24"))
//
// Only for a request from one of these proxies does it read X-Forwarded-For, to which each proxy must
// append its sender. The client is the last address there that is not a proxy. If a proxy has added
// no valid address, the client is that proxy. All senders without an IP address, as on a Unix socket,
// are one client.
//
// ByAddress panics if a prefix is invalid.
func ByAddress(proxies ...netip.Prefix) func(*http.Request) string {
	trusted := slices.Clone(proxies)
	for i, p := range trusted {
		if !p.IsValid() {
			panic(fmt.Sprintf("ratelimit: ByAddress: proxy %d is not a valid prefix", i+1))
		}
		if p.Addr().Is4In6() && p.Bits() >= 96 {
			trusted[i] = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
		}
	}

	return func(r *http.Request) string {
		switch addr := senderOf(r, trusted); {
		case addr.Is4():
			return addr.String()
		case addr.Is6():
			return netip.PrefixFrom(addr, 64).Masked().String()
		}
		return ""
	}
}

// senderOf follows X-Forwarded-For backwards, for as long as a proxy has written the next entry.
func senderOf(r *http.Request, proxies []netip.Prefix) netip.Addr {
	sender := parseAddr(r.RemoteAddr)
	isSender := func(p netip.Prefix) bool { return p.Contains(sender) }

	for _, line := range slices.Backward(r.Header["X-Forwarded-For"]) {
		for end := len(line); end >= 0; {
			if !slices.ContainsFunc(proxies, isSender) {
				return sender
			}

			comma := strings.LastIndexByte(line[:end], ',')
			previous := parseAddr(strings.TrimSpace(line[comma+1 : end]))
			if !previous.IsValid() {
				return sender
			}
			sender, end = previous, comma
		}
	}
	return sender
}

// parseAddr reads an IP address with or without a port. It returns the zero Addr for other text.
func parseAddr(text string) netip.Addr {
	withPort, err := netip.ParseAddrPort(text)
	addr := withPort.Addr()
	if err != nil {
		addr, _ = netip.ParseAddr(strings.Trim(text, "[]"))
	}
	return addr.Unmap().WithZone("")
}
