package endpoint_test

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/endpoint"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

// hostsFile is a network that only resolves names.
type hostsFile struct {
	link.Network
	names map[string]string
}

func (h hostsFile) Resolve(_ context.Context, host string) ([]netip.Addr, error) {
	if ips, ok := h.names[host]; ok {
		return parseAddrs(ips), nil
	}
	return parseAddrs(host), nil
}

// renumbered is the network of a machine whose address has changed since its start.
type renumbered struct {
	link.Network
	addr netip.Addr
}

func (r renumbered) Addr() netip.Addr { return r.addr }

func parseAddrs(text string) (ips []netip.Addr) {
	for field := range strings.FieldsSeq(text) {
		ips = append(ips, netip.MustParseAddr(field))
	}
	return ips
}

// onTwoNetworks returns the endpoint of a node with a host name that has these records.
func onTwoNetworks(t *testing.T, network *memnet.Network, records string) *endpoint.Endpoint {
	t.Helper()
	cfg, list := machine(network, 1), listAt(1, 2)
	cfg.Self, cfg.Host.Addresses = list.Peers[0], parseAddrs("172.17.0.1 10.0.0.1")
	cfg.Self.IPAddr, cfg.Self.Hostname = "", "alpha"
	cfg.Network = hostsFile{names: map[string]string{"alpha": records}}

	e, err := endpoint.Find(t.Context(), cfg, list, "")
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestRestartKeepsNetwork(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		e := onTwoNetworks(t, network, "172.17.0.1 10.0.0.1")
		if e.Recall(parseAddrs("10.0.0.7")); e.Advertise != addr(1) {
			t.Errorf("it advertises %v", e.Advertise)
		}
	})
}

func TestOneFailureKeepsAddressOfName(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		next := endpoint.Unreachable
		ask := func(netip.Addr) (reach endpoint.Reach) {
			reach, next = next, endpoint.Reachable
			return reach
		}

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		e := onTwoNetworks(t, network, "10.0.0.1")
		e.FollowMachine(ctx, e.Advertise, ask, func(ip netip.Addr) { t.Errorf("it moves to %v", ip) }, func() {})
	})
}

func TestAddressOfMachine(t *testing.T) {
	const bridge, lan, next, loopback = "172.17.0.1", "10.0.0.1", "192.168.0.9", "127.0.1.1"
	observer := func(c *endpoint.Config) { c.Observer = &peers.Peer{Name: "web", IPAddr: lan} }
	configured := func(c *endpoint.Config) { c.Advertise = lan }

	for name, tt := range map[string]struct {
		own, peer string // what the names resolve to
		edit      func(*endpoint.Config)
		later     string // replaces lan after the start
		reached   string
		want      string // the advertised addresses
		reported  bool
	}{
		"name on loopback":       {loopback, "10.0.0.2", nil, lan, lan, lan, false},
		"name on both":           {loopback + " " + lan, "172.16.0.2", nil, lan, lan, lan, false},
		"all names on loopback":  {loopback, loopback, nil, lan, lan, loopback, false},
		"wrong guess":            {loopback, "172.16.0.2", nil, lan, lan, bridge + " " + lan, false},
		"two networks":           {bridge + " " + lan, "10.0.0.2", nil, lan, lan, bridge + " " + lan, false},
		"common network first":   {lan + " " + bridge, "172.16.0.2", nil, lan, lan, lan, false},
		"name on other network":  {bridge, "10.0.0.2", nil, lan, lan, bridge + " " + lan, false},
		"own name is unknown":    {"", "10.0.0.2", nil, lan, lan, bridge + " " + lan, false},
		"peer without a record":  {loopback, "", nil, lan, lan, bridge + " " + lan, false},
		"loopback behind NAT":    {loopback, "10.0.0.2", nil, lan, "", lan, true},
		"named peer moves":       {lan, "10.0.0.2", nil, next, next, lan + " " + next, false},
		"observer moves":         {"", "", observer, next, next, lan + " " + next, false},
		"observer is lost":       {"", "", observer, next, "", lan, true},
		"observer is firewalled": {"", "", observer, lan, bridge, lan, false},
		"configured address":     {lan, "10.0.0.2", configured, next, next, lan, false},
	} {
		t.Run(name, func(t *testing.T) {
			withNetwork(t, func(t *testing.T, network *memnet.Network) {
				cfg := machine(network, 1)
				cfg.Name, cfg.Host.Addresses = "alpha", parseAddrs("127.0.0.1 "+bridge+" "+lan)
				cfg.Network = hostsFile{names: map[string]string{"alpha": tt.own, "bravo": tt.peer}}
				if tt.edit != nil {
					tt.edit(&cfg)
				}
				list := listAt(1, 2)
				for _, p := range list.Peers {
					p.IPAddr, p.Hostname = "", p.Name
				}

				if tt.later != lan {
					cfg.Network = renumbered{cfg.Network, netip.MustParseAddr(tt.later)}
				}
				cfg.Self = list.Peers[0]
				e, err := endpoint.Find(t.Context(), cfg, list, "")
				if err != nil {
					t.Fatal(err)
				}

				ask := func(ip netip.Addr) endpoint.Reach {
					if ip.String() == tt.reached {
						return endpoint.Reachable
					}
					return endpoint.Unreachable
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				got, reported := []netip.Addr{e.Advertise}, false
				e.FollowMachine(ctx, e.Advertise, ask, func(ip netip.Addr) { got = append(got, ip) }, func() { reported = true })

				if !slices.Equal(got, parseAddrs(tt.want)) || reported != tt.reported {
					t.Errorf("advertised %v, reported %v; want %s, %v", got, reported, tt.want, tt.reported)
				}
			})
		})
	}
}
