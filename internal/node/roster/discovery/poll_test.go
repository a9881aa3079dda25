package discovery

import (
	"net/netip"
	"testing"

	"github.com/kith-go/kith/internal/net/link"
)

func TestRecordStandsForBind(t *testing.T) {
	ip := netip.MustParseAddr
	for _, tt := range []struct {
		bind, host, record string
		want               bool
	}{
		{"10.0.0.1", "machine", "127.0.1.1", true},
		{"10.0.0.1", "alpha.example", "172.17.0.1", true},
		{"127.0.0.1", "alpha", "127.0.1.1", true},
		{"10.0.0.1", "alpha", "10.0.0.2", false},

		// Another node of this machine may be bound there.
		{"10.0.0.1", "all", "172.17.0.1", false},
		{"10.0.0.1", "127.0.1.1", "127.0.1.1", false},
		{"127.0.0.2", "bravo", "127.0.0.3", false},
	} {
		c := Config{Link: link.Config{Name: "alpha"}, Bind: ip(tt.bind), Addresses: []netip.Addr{ip("10.0.0.1"), ip("172.17.0.1")}}
		if got := c.standsForBind(tt.host, ip(tt.record)); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestOwnAddressOnTwoNetworks(t *testing.T) {
	front, common := netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.9.0.1")
	self := link.Identity{Name: "alpha"}
	seeds := []seed{{answers: []answer{
		{remote: front, local: front, node: self},
		{remote: common, local: common, node: self},
		{remote: common.Next(), local: common, node: link.Identity{Name: "bravo"}},
	}}}

	if got := ownAddress(seeds, self); got != common {
		t.Errorf("got %v, want %v", got, common)
	}
}
