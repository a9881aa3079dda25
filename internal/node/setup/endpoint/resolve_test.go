package endpoint

import (
	"net/netip"
	"testing"
)

func TestClosestAddress(t *testing.T) {
	var machine []netip.Addr
	for _, text := range []string{"127.0.0.1", "172.17.0.1", "10.244.3.9", "10.1.0.2", "fe80::1"} {
		machine = append(machine, netip.MustParseAddr(text))
	}

	for like, want := range map[string]string{"10.244.7.7": "10.244.3.9", "10.1.0.9": "10.1.0.2", "fd00::1": "invalid IP"} {
		if got := closestAddress(machine, netip.MustParseAddr(like), netip.Addr{}); got.String() != want {
			t.Errorf("like %s: %v, want %s", like, got, want)
		}
	}
}
