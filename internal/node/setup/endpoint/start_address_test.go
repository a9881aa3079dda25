package endpoint_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/clusterkey"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/internal/node/setup/endpoint"
	"github.com/kith-go/kith/kithtest/memnet"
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

const bridge, lan, loopback = "172.17.0.1", "10.0.0.1", "127.0.1.1"

// find returns the endpoint of alpha, on a machine with the addresses bridge and lan. hosts are those of
// the entries, and names is DNS.
func find(t *testing.T, network *memnet.Network, hosts string, names map[string]string, edit func(*endpoint.Config)) (*endpoint.Endpoint, error) {
	cfg, list := machine(network, 1), listAt(1, 2, 3)
	list.Peers = list.Peers[:len(strings.Fields(hosts))]
	for i, host := range strings.Fields(hosts) {
		peerlist.SetHost(list.Peers[i], host)
	}

	cfg.Self, cfg.Host.Addresses = list.Peers[0], parseAddrs("127.0.0.1 "+bridge+" "+lan)
	cfg.Network = hostsFile{cfg.Network, names}
	edit(&cfg)
	return endpoint.Find(t.Context(), cfg, list, "")
}

func TestStartWithHostName(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		for name, test := range map[string]struct {
			own, peer string // what the names resolve to
			former    string // Memory.Own
			want      string
		}{
			"name on loopback":        {loopback, "10.0.0.2", "", lan},
			"name on both":            {loopback + " " + lan, "172.16.0.2", "", lan},
			"all names on loopback":   {loopback, loopback, "", loopback},
			"peer without a record":   {loopback, "", "", bridge},
			"two networks":            {bridge + " " + lan, "10.0.0.2", "", bridge},
			"network of the last run": {bridge + " " + lan, "10.0.0.2", "10.0.0.7", lan},
			"unknown name":            {"", "10.0.0.2", "10.0.0.7", lan},
			"stale name":              {"10.0.0.7", "10.0.0.2", "10.0.0.7", lan},
			"behind NAT":              {"203.0.113.1", "10.0.0.2", "", "203.0.113.1"},
		} {
			e, err := find(t, network, "alpha bravo", map[string]string{"alpha": test.own, "bravo": test.peer}, func(c *endpoint.Config) {
				c.Last.Own = parseAddrs(test.former)
			})
			if err != nil || e.Advertise.String() != test.want {
				t.Errorf("%s: the endpoint is %+v, and the error %v", name, e, err)
			}
		}
	})
}

// lastRun is a file as release 0.12.0 writes it.
const lastRun = `{"confirmed":"10.0.0.1:8000","answered":{"bravo":"10.0.0.2:8000"}}`

func TestStartWithChangedEntry(t *testing.T) {
	type config = endpoint.Config
	key := clusterkey.New()
	advertise := func(now, before string) func(*config) {
		return func(c *config) { c.Advertise, c.Last.Advertise = now, before }
	}

	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		for name, test := range map[string]struct {
			hosts string
			edit  func(*config)
			want  string // the advertised IP address, where it listens, its former port and contacts
		}{
			"unchanged":                {lan + " 10.0.0.2", nil, lan + " :8000 0 1"},
			"a typo":                   {"10.0.0.99 10.0.0.2", nil, lan + " :8000 0 1"},
			"a stale name":             {"stale 10.0.0.2", nil, lan + " :8000 0 1"},
			"no peer can try it":       {bridge, nil, bridge + " :8000 0 1"},
			"a copy elsewhere":         {bridge + " 10.0.0.2", func(c *config) { c.Host.Addresses = parseAddrs(bridge) }, bridge + " :8000 0 0"},
			"new ports":                {lan + " 10.0.0.2", func(c *config) { c.Self.Port = 7100 }, lan + " :8100 8000 1"},
			"new ports behind NAT":     {lan + " 10.0.0.2", func(c *config) { c.Self.Port, c.Host.Addresses = 7100, nil }, lan + " :8100 8000 1"},
			"a neighbour has the port": {lan + " " + bridge, func(c *config) { c.Self.Port = 7100 }, lan + " :8100 0 1"},
			"loopback":                 {loopback + " 10.0.0.2", nil, lan + " :8000 0 1"},
			"localhost":                {"localhost 10.0.0.2", nil, lan + " :8000 0 1"},
			"recovered alone":          {"127.0.0.1", nil, "127.0.0.1 127.0.0.1:8000 0 1"},
			"recovered on one machine": {"127.0.0.1 127.0.0.2", nil, "127.0.0.1 127.0.0.1:8000 0 1"},
			"Bind":                     {bridge + " 10.0.0.2", func(c *config) { c.Bind = addr(1) }, lan + " 10.0.0.1:8000 0 1"},
			"Advertise":                {"10.0.0.99 10.0.0.2", advertise(lan, lan), lan + " :8000 0 1"},
			"Advertise with a name":    {"10.0.0.99 10.0.0.2", advertise("alpha", "alpha"), lan + " :8000 0 1"},
			"Advertise has changed":    {lan + " 10.0.0.2", advertise(bridge, lan), "error"},
		} {
			names := map[string]string{"alpha": lan, "stale": "10.0.0.7", "localhost": "127.0.0.1"}
			e, err := find(t, network, test.hosts, names, func(c *config) {
				if err := json.Unmarshal([]byte(lastRun), &c.Last); err != nil {
					t.Fatal(err)
				}
				if c.Key = key; test.edit != nil {
					test.edit(c)
				}
			})

			got := "error"
			if err == nil {
				got = fmt.Sprint(e.Advertise, " ", e.Bind, " ", e.FormerPort(), " ", len(e.FormerContacts()))
			}
			if got != test.want {
				t.Errorf("%s: got %s (%v), want %s", name, got, err, test.want)
			}
		}
	})
}

// The machine loses the address of a node that has joined.
func TestNextAfterLoss(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		cfg, list := machine(network, 1), listAt(1, 2)
		present := &renumbered{cfg.Network, addr(1)}
		cfg.Self, cfg.Origin, cfg.Network = list.Peers[0], endpoint.Received, present
		e, err := endpoint.Find(t.Context(), cfg, list, "")
		if err != nil {
			t.Fatal(err)
		}

		e.Listening(t.Context(), netip.AddrPortFrom(addr(1), 8000), 7000)
		e.NoteCall(link.Hello{Name: "bravo", RaftID: 2, To: "alpha", At: netip.AddrPortFrom(addr(1), 8000), Purpose: link.Raft})
		next := func() endpoint.Step { return e.Next(t.Context(), list, nil, addr(9)) }
		if step := next(); step.Control.Addr() != addr(1) || !step.Confirms {
			t.Errorf("before the loss, the step is %+v", step)
		}

		present.addr = addr(9)
		step := next()
		if step.Control.Addr() != addr(1) {
			t.Errorf("it moves at once: %+v", step)
		}
		time.Sleep(step.Wait)
		if step := next(); step.Control.Addr() != addr(9) || !step.Lost {
			t.Errorf("after the loss, the step is %+v", step)
		}
	})
}

// An address that is gone for a moment must not end the work that puts it into the list.
func TestAwaitLossNeedsAnotherAddress(t *testing.T) {
	withNetwork(t, func(t *testing.T, network *memnet.Network) {
		cfg, list := machine(network, 1), listAt(1, 2)
		present := &renumbered{cfg.Network, addr(1)}
		cfg.Self, cfg.Origin, cfg.Network = list.Peers[0], endpoint.Received, present
		e, err := endpoint.Find(t.Context(), cfg, list, "")
		if err != nil {
			t.Fatal(err)
		}
		e.Listening(t.Context(), netip.AddrPortFrom(addr(1), 8000), 7000)

		present.addr = addr(9)
		for source, want := range map[netip.Addr]bool{addr(1): false, addr(9): true} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			e.AwaitLoss(ctx, func() netip.Addr { return source })
			if lost := ctx.Err() == nil; lost != want {
				t.Errorf("with connections from %v, lost is %v", source, lost)
			}
			cancel()
		}
	})
}
