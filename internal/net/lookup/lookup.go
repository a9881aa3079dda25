// Package lookup makes host names usable while DNS is slow.
//
// While its first name server is down, the system takes 5 s for each search domain, which is longer
// than most attempts to connect may take. Code that retries such attempts uses a [Resolver]. Code
// that makes only one attempt uses [Dial].
package lookup

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Timeout limits one lookup. The system usually gives up earlier.
const Timeout = time.Minute

// System returns the addresses of a host name or IP literal, with the settings of
// [net.DefaultResolver]. It blocks until DNS has answered or failed, or ctx ends.
func System(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}

	// A shared net.Resolver would make a retry wait for the earlier lookup, whose packet may be lost.
	shared := net.DefaultResolver
	own := net.Resolver{PreferGo: shared.PreferGo, StrictErrors: shared.StrictErrors, Dial: shared.Dial}
	return own.LookupNetIP(ctx, "ip", host)
}

// Needed reports whether host is a name that DNS may have to resolve.
func Needed(host string) bool {
	_, notIP := netip.ParseAddr(host)
	return notIP != nil && host != "" && host != "localhost"
}
