package peerlist

import (
	"net/netip"
	"testing"

	"github.com/kith-go/kith/peers"
)

func TestCheckLoopback(t *testing.T) {
	const member, other, loopback = "10.0.0.1", "10.0.0.2", "127.0.0.1"

	for name, tt := range map[string]struct {
		node, advertise string
		second          string // the host of the peer b
		from, to        string
		refused         bool
	}{
		"remote":                    {"c", loopback, member, other, member, true},
		"remote, IPv6":              {"c", "::1", member, other, member, true},
		"remote, localhost":         {"c", "localhost", member, other, member, true},
		"a member moves there":      {"b", loopback, other, other, member, true},
		"a member is there already": {"b", loopback, loopback, other, member, false},
		"behind a proxy":            {"c", "203.0.113.1", member, other, member, false},
		"one machine":               {"c", loopback, member, member, member, false},
		"one machine, by loopback":  {"c", loopback, loopback, loopback, loopback, false},
		"another peer is remote":    {"c", loopback, other, loopback, loopback, true},
	} {
		list := &peers.Peers{Peers: []*peers.Peer{{Name: "a", IPAddr: member}, {Name: "b", IPAddr: tt.second}}}
		from, to := netip.MustParseAddr(tt.from), netip.MustParseAddr(tt.to)

		request := JoinRequest{Advertise: tt.advertise, Addresses: []netip.Addr{from}}
		if err := request.CheckLoopback(list, list.Peers[0], tt.node, from, to); (err != nil) != tt.refused {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}
