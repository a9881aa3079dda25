package ratelimit

import (
	"net/http"
	"net/netip"
	"reflect"
	"slices"
	"strings"
)

// These headers show that a request has passed a proxy. The names are in canonical form.
var (
	addressHeaders = []string{"X-Forwarded-For", "X-Real-Ip", "X-Client-Ip", "True-Client-Ip", "Cf-Connecting-Ip"}
	otherHeaders   = []string{"X-Forwarded-Host", "X-Forwarded-Proto", "Forwarded", "Via"}
)

// sharedSpace is the range of RFC 6598. Some clouds and VPNs use it as a private network.
const sharedSpace = "100.64.0.0/10"

// warnIfProxy logs a warning if a refused client is probably a proxy, whose visitors share its limit.
// clientOf is the function that has named the client.
func (l *Limiter) warnIfProxy(r *http.Request, client string, clientOf func(*http.Request) string) {
	has := func(name string) bool { return len(r.Header[name]) > 0 }
	if !slices.ContainsFunc(addressHeaders, has) && !slices.ContainsFunc(otherHeaders, has) {
		return
	}

	var proxy, remedy string
	if peer, ok := privatePeer(r); ok && client == clientAt(peer) && !mayBeFromHeader(r, peer) {
		proxy, remedy = peer.String(), "pass the proxy's network"
	} else if client == "" && isFromSocket(r) && isByAddress(clientOf) {
		proxy, remedy = "Unix socket", "pass 127.0.0.1/32"
	} else {
		return
	}

	l.proxyLog.do(func(calls int64) {
		l.node.Logger().Warn("rate limit counts a proxy as one client", "limiter", l.name, "proxy", proxy, "refused", calls,
			"hint", remedy+" to ratelimit.ByAddress, and have the proxy append its sender to X-Forwarded-For")
	})
}

// privatePeer returns the connection's peer, unless it can be on the Internet, where anyone can send
// any header. A RemoteAddr without a port is not the peer: middleware has copied it from a header.
func privatePeer(r *http.Request) (peer netip.Addr, ok bool) {
	withPort, _ := netip.ParseAddrPort(r.RemoteAddr)
	peer = withPort.Addr().Unmap().WithZone("")
	return peer, peer.IsPrivate() || peer.IsLoopback() || peer.IsLinkLocalUnicast() ||
		netip.MustParsePrefix(sharedSpace).Contains(peer)
}

// mayBeFromHeader reports whether the peer's client may be a visitor that a header names. Middleware
// can copy a header into RemoteAddr, and add a port. ByAddress returns the client of a trusted peer
// for a visitor on the proxy's machine, or in its IPv6 /64.
func mayBeFromHeader(r *http.Request, peer netip.Addr) bool {
	client := clientAt(peer)
	if !peer.IsLoopback() {
		return isInHeaders(r, client)
	}

	// With two proxies on this machine, the headers of every request name loopback.
	var earliest netip.Addr
	for earliest = range forwardedFor(r) {
		if earliest != peer && clientAt(earliest) == client {
			return true
		}
	}
	return earliest == peer // ByAddress skips a proxy's address unless no other precedes it
}

// isInHeaders reports whether one of the addressHeaders has an address of the client.
func isInHeaders(r *http.Request, client string) bool {
	for _, name := range addressHeaders {
		for _, line := range r.Header[name] {
			for entry := range strings.SplitSeq(line, ",") {
				if clientAt(parseAddr(strings.TrimSpace(entry))) == client {
					return true
				}
			}
		}
	}
	return false
}

// isByAddress reports whether ByAddress has returned the function. Other functions return "" for
// other reasons than a socket, such as a visitor who has not signed in.
func isByAddress(clientOf func(*http.Request) string) bool {
	// All values of one method have the same code pointer.
	return reflect.ValueOf(clientOf).Pointer() == reflect.ValueOf(trustedProxies(nil).clientOf).Pointer()
}
