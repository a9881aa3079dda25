package ratelimit

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// ErrUnknownProxy means that a request has passed a proxy whose visitors [ByAddress] cannot tell
// apart. The error that wraps it shows the call of ByAddress that would fix it.
var ErrUnknownProxy = errors.New("ratelimit: unknown proxy: have the proxy append its sender to X-Forwarded-For, " +
	"and pass its network to ratelimit.ByAddress; without such a proxy, use ratelimit.ByPeer")

// proxyMark is on both sides of the proxy's address in a reserved client. It is random, so that no
// visitor's text can pose as a reserved client and make the log recommend an address.
var proxyMark = "<unknown proxy " + rand.Text() + ">"

// sharedSpace is the range of RFC 6598. Some clouds and VPNs use it as a private network.
const sharedSpace = "100.64.0.0/10"

// visitorHeaders are the headers in which proxies name their senders, in canonical form.
var visitorHeaders = []string{"X-Forwarded-For", "X-Real-Ip", "Forwarded"}

// unknownProxy returns the reserved client if the request's peer has relayed it for another sender.
// Only a private peer counts, because anyone on the Internet can send any header.
func unknownProxy(r *http.Request) (client string, ok bool) {
	if !slices.ContainsFunc(visitorHeaders, func(name string) bool { return r.Header.Get(name) != "" }) {
		return "", false
	}
	if isFromSocket(r) {
		return proxyMark + "127.0.0.1" + proxyMark, true
	}

	// A RemoteAddr without a port is not the peer: middleware has copied it from a header.
	withPort, _ := netip.ParseAddrPort(r.RemoteAddr)
	peer := withPort.Addr().Unmap().WithZone("")
	if !isPrivate(peer) || isVisitor(r, peer) {
		return "", false
	}
	return proxyMark + peer.String() + proxyMark, true
}

func isPrivate(addr netip.Addr) bool {
	return addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() ||
		netip.MustParsePrefix(sharedSpace).Contains(addr)
}

// isVisitor reports whether a header names the peer, as it does after middleware has copied that
// header into RemoteAddr. A loopback peer counts only as the first address in the header, because
// with two proxies on this machine, loopback follows every visitor's address.
func isVisitor(r *http.Request, peer netip.Addr) bool {
	isSeparator := func(c rune) bool { return strings.ContainsRune(",; \t", c) }
	for _, name := range visitorHeaders {
		for word := range strings.FieldsFuncSeq(strings.Join(r.Header[name], ","), isSeparator) {
			addr := parseAddr(strings.Trim(strings.TrimPrefix(strings.ToLower(word), "for="), `"`))
			if addr == peer {
				return true
			}
			if addr.IsValid() && peer.IsLoopback() {
				return false
			}
		}
	}
	return false
}

// checkClient returns an error for the reserved client, even if a program has added text around it.
func checkClient(client string) error {
	_, rest, found := strings.Cut(client, proxyMark)
	if !found {
		return nil
	}

	text, _, _ := strings.Cut(rest, proxyMark)
	proxy := parseAddr(text)
	return fmt.Errorf("%w; for this proxy alone, write ratelimit.ByAddress(netip.MustParsePrefix(%q))",
		ErrUnknownProxy, netip.PrefixFrom(proxy, proxy.BitLen()))
}
