package endpoint_test

import (
	"net/netip"
	"testing"

	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/kithtest/memnet"
)

func TestBind(t *testing.T) {
	tests := []struct{ listed, bind, want string }{
		{"10.0.0.1", "", "10.0.0.1 :8000 tcp://*:7000"},
		{"10.0.0.1", "0.0.0.0", "10.0.0.1 :8000 tcp://*:7000"},
		{"127.0.0.1", "::", "127.0.0.1 127.0.0.1:8000 tcp://127.0.0.1:7000"},
		{"10.0.0.1", "10.0.0.1", "10.0.0.1 10.0.0.1:8000 tcp://10.0.0.1:7000"},
		{"10.0.0.99", "10.0.0.2", "10.0.0.99 10.0.0.2:8000 tcp://10.0.0.2:7000"}, // NAT
		{"all.test", "10.0.0.2", "10.0.0.2 10.0.0.2:8000 tcp://10.0.0.2:7000"},
		{"all.test", "[fd00::1]", "fd00::1 [fd00::1]:8000 tcp://[fd00::1]:7000"},
		{"unknown.test", "10.0.0.2", "10.0.0.2 10.0.0.2:8000 tcp://10.0.0.2:7000"},
		{"10.0.0.1", "10.0.0.2", "error"},
		{"127.0.0.1", "10.0.0.2", "error"},
	}
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		own := []netip.Addr{addr(1), addr(2), netip.MustParseAddr("fd00::1")}
		network.SetName("all.test", own...)

		for _, test := range tests {
			cfg, list := machine(network, 1), listAt(1)
			cfg.Self, cfg.Host.Addresses = list.Peers[0], own
			cfg.Bind, _ = endpoint.ParseBind(test.bind)
			peerlist.SetHost(cfg.Self, test.listed)

			got := "error"
			e, err := endpoint.Find(t.Context(), cfg, list, "")
			if err == nil {
				got = e.Advertise.String() + " " + e.Bind + " " + e.MessageEndpoint()
			}
			if got != test.want {
				t.Errorf("%+v: got %s (%v)", test, got, err)
			}
		}
	})
}
