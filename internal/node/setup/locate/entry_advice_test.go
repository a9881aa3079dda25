package locate

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
)

// A new machine must not be told only to take the name of a member.
func TestUnlistedNodeIsToldWhereToAddIt(t *testing.T) {
	for _, id := range []Identity{{Name: "echo"}, {PID: 9}, {Addresses: []netip.Addr{netip.MustParseAddr("10.9.0.9")}}} {
		for want, d := range map[string]Decision{
			"add it to the list on the server of $PEERS_SYNC_URL": {Source: FromServer, File: Choice{Path: "/copy.json"}},
			"add it to /etc/peers.json":                           {Source: FromFile, File: Choice{Path: "/etc/peers.json"}},
			"add it to the list":                                  {},
		} {
			d.List = parseList("1:6000")
			if err := (Facts{Identity: id}).chooseEntry(&d); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: %v, want %q", id, err, want)
			}
		}
	}
}

func TestUnknownAddressesAreNotBlamedOnTheNetwork(t *testing.T) {
	cause := errors.New("no netlink sockets")
	for _, id := range []Identity{{AddressesErr: cause}, {AddressesErr: cause, Advertise: "10.9.0.9"}} {
		d := Decision{List: parseList("1:6000")}
		err := Facts{Identity: id}.chooseEntry(&d)
		if !errors.Is(err, ErrNoMatchingPeer) || !errors.Is(err, cause) || strings.Contains(err.Error(), "network is up") {
			t.Errorf("%+v: %v", id, err)
		}
	}
}
