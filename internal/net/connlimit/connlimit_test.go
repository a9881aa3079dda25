package connlimit

import (
	"net/netip"
	"testing"
)

func TestLimiter(t *testing.T) {
	l := New(2, 3)
	a, b, c, peer := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.3"), netip.MustParseAddr("10.0.0.9")
	l.Reserve(peer)
	enter := func(host netip.Addr, want error) {
		t.Helper()
		if err := l.Enter(host); err != want {
			t.Errorf("%v: got %v, want %v", host, err, want)
		}
	}
	enter(a, nil)
	enter(a, nil)
	enter(a, ErrHost)
	enter(b, nil)
	enter(c, ErrTotal)
	enter(peer, nil) // not part of the total
	enter(peer, nil)
	enter(peer, ErrHost)
	l.Reserve(a) // its two connections leave the total
	enter(c, nil)
	enter(c, nil)
	enter(b, ErrTotal)
	l.Leave(c)
	enter(b, nil)
	for _, host := range []netip.Addr{a, a, b, b, c, peer, peer} {
		l.Leave(host)
	}
	if l.Len() != 0 {
		t.Errorf("%d connections are counted after all have ended", l.Len())
	}
}

func TestHost(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.1:7": "10.0.0.1", "[::ffff:10.0.0.1]:7": "10.0.0.1", "[fe80::1%eth0]:7": "fe80::1", "pipe": "invalid IP", "": "invalid IP",
	} {
		if got := Host(address).String(); got != want {
			t.Errorf("%q: got %s, want %s", address, got, want)
		}
	}
	if n := Budget(); n < 32 || n > 4096 {
		t.Errorf("Budget() = %d", n)
	}
}

// The addresses of observers that have gone must not keep a new peer from being reserved.
func TestIdleReservationsMakeRoom(t *testing.T) {
	l := New(1, 0)
	connected := netip.MustParseAddr("10.0.0.0")
	l.Reserve(connected)
	if err := l.Enter(connected); err != nil {
		t.Fatal(err)
	}

	host := connected
	for range 2 * maxReserved {
		host = host.Next()
		l.Reserve(host)
	}
	if err := l.Enter(host); err != nil || !l.reserved[connected] || len(l.reserved) != maxReserved {
		t.Errorf("the newest address: %v; %d are reserved, the connected one: %v", err, len(l.reserved), l.reserved[connected])
	}
}
