package peerlist

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/kith-go/kith/peers"
)

func TestJoinRequest(t *testing.T) {
	ip := netip.MustParseAddr
	list := &peers.Peers{Peers: []*peers.Peer{
		{PID: 1, Name: "a", IPAddr: "10.0.0.1", Port: 6000},
		{PID: 7, Name: "b", Domain: "b.example.org", Port: 6000, ControlPort: 9000},
		{PID: 3, Name: "c", IPAddr: "10.0.0.3", Port: 6000},
	}}
	for name, tc := range map[string]struct {
		node, via string
		from      netip.Addr
		request   JoinRequest
		want      string // "" for an unchanged list, "!" and a part of an error
	}{
		"new":                   {"d", "a", ip("10.0.0.4"), JoinRequest{}, "8 10.0.0.4:6000 7000"},
		"IPv6":                  {"d", "a", ip("fd00::4"), JoinRequest{}, "8 [fd00::4]:6000 7000"},
		"IPv4 in IPv6":          {"d", "a", ip("::ffff:10.0.0.4"), JoinRequest{}, "8 10.0.0.4:6000 7000"},
		"ports of the member":   {"d", "b", ip("10.0.0.4"), JoinRequest{}, "8 10.0.0.4:6000 9000"},
		"given":                 {"d", "b", ip("10.0.0.4"), JoinRequest{PID: 2, Port: 5000}, "2 10.0.0.4:5000 6000"},
		"on the same machine":   {"d", "a", ip("127.0.0.1"), JoinRequest{}, "8 10.0.0.1:6001 7001"},
		"PID taken":             {"d", "a", ip("10.0.0.4"), JoinRequest{PID: 3}, "!pid"},
		"port taken":            {"d", "a", ip("10.0.0.1"), JoinRequest{Port: 6000}, "!port"},
		"returned":              {"c", "a", ip("10.0.0.3"), JoinRequest{}, ""},
		"returned, two cards":   {"c", "a", ip("10.9.0.3"), JoinRequest{Addresses: []netip.Addr{ip("10.0.0.3"), ip("10.9.0.3")}}, ""},
		"returned elsewhere":    {"c", "a", ip("10.0.0.5"), JoinRequest{Addresses: []netip.Addr{ip("10.0.0.5")}}, "3 10.0.0.5:6000 7000"},
		"returned, with a name": {"b", "a", ip("10.0.0.5"), JoinRequest{}, ""},
	} {
		via, _ := list.Get(tc.via)
		joined, err := tc.request.Join(list, via, tc.node, tc.from)
		if part, failed := strings.CutPrefix(tc.want, "!"); failed {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%s: the error is %v", name, err)
			}
			continue
		}
		if err != nil || tc.want == "" {
			if err != nil || joined != list {
				t.Errorf("%s: %v, %v", name, joined, err)
			}
			continue
		}
		p, _ := joined.Get(tc.node)
		if got := fmt.Sprint(p.PID, " ", p.Endpoint(false), " ", p.Control()); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
	if len(list.Peers) != 3 {
		t.Error("the list was changed")
	}
}

// An entry without the zone would conflict with the same node's entry in the members' files.
func TestJoinKeepsZone(t *testing.T) {
	list := &peers.Peers{Peers: []*peers.Peer{{PID: 1, Name: "a", IPAddr: "10.0.0.1", Port: 6000}}}
	joined, err := JoinRequest{Zone: "east"}.Join(list, list.Peers[0], "b", netip.MustParseAddr("10.0.0.2"))
	if err != nil {
		t.Fatal(err)
	}
	if b, _ := joined.Get("b"); b.Zone != "east" {
		t.Errorf("the new entry is %+v", b)
	}
}

func TestJoinWithAdvertiseAndRename(t *testing.T) {
	list := &peers.Peers{Peers: []*peers.Peer{
		{PID: 1, Name: "a", IPAddr: "10.0.0.1", Port: 6000},
		{PID: 2, Name: "b", Domain: "b.test", Port: 6000},
	}}
	gateway := netip.MustParseAddr("172.30.0.1")
	own := []netip.Addr{netip.MustParseAddr("10.0.0.1")}

	for _, tc := range []struct {
		node    string
		request JoinRequest
		want    string
	}{
		{"c", JoinRequest{Advertise: "10.0.0.3"}, "[a 10.0.0.1:7000 b b.test:7000 c 10.0.0.3:7000]"},
		{"c", JoinRequest{Advertise: "B.test."}, "[a 10.0.0.1:7000 b b.test:7000 c B.test.:7001]"},
		{"a", JoinRequest{Advertise: "10.0.0.1"}, "[a 10.0.0.1:7000 b b.test:7000]"},
		{"a", JoinRequest{Advertise: "a.test"}, "[a a.test:7000 b b.test:7000]"},
		{"b", JoinRequest{Advertise: "10.0.0.2"}, "[a 10.0.0.1:7000 b b.test:7000]"},
		{"a", JoinRequest{Rename: "z", Addresses: own}, "[z 10.0.0.1:7000 b b.test:7000]"},
		{"former", JoinRequest{Rename: "a", Addresses: own}, "[a 10.0.0.1:7000 b b.test:7000]"},
		{"removed", JoinRequest{Rename: "z"}, "[a 10.0.0.1:7000 b b.test:7000 z 172.30.0.1:7000]"},
	} {
		joined, err := tc.request.Join(list, list.Peers[0], tc.node, gateway)
		if err != nil {
			t.Fatalf("%s, %+v: %v", tc.node, tc.request, err)
		}

		var got []string
		for _, p := range joined.Peers {
			got = append(got, p.Name, p.ControlEndpoint())
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("%s, %+v: %v, want %s", tc.node, tc.request, got, tc.want)
		}
	}
}

// A full list refuses new nodes, and still takes those that it has.
func TestJoinLimit(t *testing.T) {
	list := new(peers.Peers)
	for i := range peers.MaxPeers - 1 {
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: fmt.Sprint("n", i), IPAddr: "10.0.0.1", Port: uint16(2000 + 3*i)})
	}
	via, from := list.Peers[0], netip.MustParseAddr("10.0.0.2")

	list, err := JoinRequest{}.Join(list, via, "last", from)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (JoinRequest{}).Join(list, via, "more", from); err == nil || !strings.Contains(err.Error(), "the limit is 1024") {
		t.Errorf("beyond the limit: %v", err)
	}
	if _, err := (JoinRequest{}).Join(list, via, "last", from); err != nil {
		t.Errorf("a node that returns: %v", err)
	}
}
