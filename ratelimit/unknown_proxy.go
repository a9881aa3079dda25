package ratelimit

import (
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// ErrUnknownProxy means that a request has passed a proxy whose visitors [ByAddress] cannot tell
// apart. The error that wraps it shows the call of ByAddress that would fix it.
var ErrUnknownProxy = errors.New("ratelimit: unknown proxy: have the proxy append its sender to X-Forwarded-For, " +
	"and pass its network to ratelimit.ByAddress; without such a proxy, use ratelimit.ByPeer")

// proxyMark is on both sides of the addresses in a reserved client. It is random, so that no
// visitor's text can pose as a reserved client and make the log recommend an address.
var proxyMark = "<unknown proxy " + rand.Text() + ">"

// sharedSpace is the range of RFC 6598. Some clouds and VPNs use it as a private network.
const sharedSpace = "100.64.0.0/10"

// visitorHeaders are the headers in which proxies name their senders, in canonical form.
var visitorHeaders = []string{"X-Forwarded-For", "X-Real-Ip", "Forwarded"}

// unknown returns the reserved client for a proxy. It has the networks that ByAddress needs: the
// present ones, and the proxy's address.
func (t trustedProxies) unknown(proxy netip.Addr) string {
	if !t.contains(proxy) {
		t = append(slices.Clip(t), netip.PrefixFrom(proxy, proxy.BitLen()))
	}

	words := []string{proxy.String()}
	for _, network := range t {
		words = append(words, network.String())
	}
	return proxyMark + strings.Join(words, " ") + proxyMark
}

// relayingPeer returns the request's peer, if that has relayed it for another sender. Only a private
// peer counts, because anyone on the Internet can send any header.
func relayingPeer(r *http.Request) (proxy netip.Addr, ok bool) {
	if !slices.ContainsFunc(visitorHeaders, func(name string) bool { return r.Header.Get(name) != "" }) {
		return netip.Addr{}, false
	}
	if isFromSocket(r) {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), true
	}

	// A RemoteAddr without a port is not the peer: middleware has copied it from a header.
	withPort, _ := netip.ParseAddrPort(r.RemoteAddr)
	peer := withPort.Addr().Unmap().WithZone("")
	return peer, isPrivate(peer) && !isVisitor(r, peer)
}

// hasRelayed reports whether sender, the last address in X-Forwarded-For that is no trusted proxy,
// has named another sender. Such a claim never chooses the client, so a visitor who makes it only
// gets its own request refused.
func (t trustedProxies) hasRelayed(r *http.Request, sender netip.Addr) bool {
	before := false
	for entry := range forwardedFor(r) {
		if parseAddr(entry) == sender { // nginx's module realip repeats a visitor
			before = true
		} else if before && entry != "" {
			return true
		}
	}

	for _, name := range visitorHeaders[1:] {
		for addr := range addressesIn(r, name) {
			if addr != sender && !t.contains(addr) {
				return true
			}
		}
	}
	return false
}

// addressesIn yields the addresses of senders in a header, the first one first.
func addressesIn(r *http.Request, header string) iter.Seq[netip.Addr] {
	isSeparator := func(c rune) bool { return strings.ContainsRune(",; \t", c) }
	return func(yield func(netip.Addr) bool) {
		for word := range strings.FieldsFuncSeq(strings.Join(r.Header[header], ","), isSeparator) {
			addr := parseAddr(strings.Trim(strings.TrimPrefix(strings.ToLower(word), "for="), `"`))
			if addr.IsValid() && !yield(addr) {
				return
			}
		}
	}
}

func isPrivate(addr netip.Addr) bool {
	return addr.IsPrivate() || addr.IsLoopback() || addr.IsLinkLocalUnicast() ||
		netip.MustParsePrefix(sharedSpace).Contains(addr)
}

// isVisitor reports whether a header names the peer, as it does after middleware has copied that
// header into RemoteAddr. A loopback peer counts only as the first address in the header, because
// with two proxies on this machine, loopback follows every visitor's address.
func isVisitor(r *http.Request, peer netip.Addr) bool {
	for _, name := range visitorHeaders {
		for addr := range addressesIn(r, name) {
			if addr == peer || peer.IsLoopback() {
				return addr == peer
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
	proxy, networks, _ := strings.Cut(text, " ")
	var arguments []string
	for network := range strings.FieldsSeq(networks) {
		arguments = append(arguments, fmt.Sprintf("netip.MustParsePrefix(%q)", network))
	}
	return fmt.Errorf("%w; if %s is your proxy, write ratelimit.ByAddress(%s)", ErrUnknownProxy, proxy, strings.Join(arguments, ", "))
}
