package endpoint_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

func addr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }

func contact(n int) string { return fmt.Sprint(addr(n), ":8000") }

// listAt returns alpha, bravo and charlie, as far as there are hosts.
func listAt(hosts ...int) *peers.Peers {
	list := &peers.Peers{}
	for i, n := range hosts {
		name := []string{"alpha", "bravo", "charlie"}[i]
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: addr(n).String(), Port: 7000})
	}
	return list
}

// withNetwork runs fn in virtual time.
func withNetwork(t *testing.T, fn func(*testing.T, *memnet.Network)) {
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New(1)
		t.Cleanup(func() { network.Close() })
		fn(t, network)
	})
}

// machine returns the configuration of the host "machine" at the nth address.
func machine(network *memnet.Network, n int) endpoint.Config {
	h := host.Simulate(memdisk.New().Mount(), addr(n))
	h.Name = "machine"
	return endpoint.Config{
		Dir:      "/state",
		Insecure: true,
		Network:  network.Host(addr(n)),
		Host:     h,
		Log:      slog.New(slog.DiscardHandler),
	}
}

func TestFind(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		cfg, list := machine(network, 2), listAt(1, 2, 3)
		cfg.Self = list.Peers[1]

		e, err := endpoint.Find(t.Context(), cfg, list, "")
		if err != nil || e.Self.Name != "bravo" || e.Advertise != addr(2) || e.Bind != ":8000" {
			t.Errorf("endpoint %+v, error %v", e, err)
		}

		cfg.Insecure = false
		if _, err := endpoint.Find(t.Context(), cfg, list, ""); !errors.Is(err, endpoint.ErrNoKey) {
			t.Errorf("without a key: %v", err)
		}
	})
}

func TestUnknownAddressesAreNotBlamedOnNAT(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		var log strings.Builder
		cfg, list := machine(network, 2), listAt(1, 2, 3)
		cfg.Self, cfg.Log = list.Peers[1], slog.New(slog.NewTextHandler(&log, nil))
		cfg.Host.Simulated, cfg.Host.Addresses, cfg.Host.AddressesErr = false, nil, errors.New("no netlink sockets")

		_, err := endpoint.Find(t.Context(), cfg, list, "")
		if text := log.String(); err != nil || !strings.Contains(text, "no netlink sockets") || strings.Contains(text, "NAT") {
			t.Errorf("the error is %v, and the log has: %s", err, text)
		}
	})
}
