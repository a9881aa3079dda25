package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/external"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/routers"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/networks"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/subnets"

	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/lock"
	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/openstack/cluster"
)

// TestRealNeutron: five leaders ask a real Neutron for the address at the same time. The one with the highest token has
// it in the end, whatever the order of the requests.
func TestRealNeutron(t *testing.T) {
	client := realClient(t)
	neutron := newNeutron(t, client)
	const leaders = 5
	private := neutron.network("private", true)
	var portIDs []string
	for i := range leaders {
		portIDs = append(portIDs, neutron.port(private, "", fixedIP(100+i)))
	}
	web := neutron.floatingIP("web address")

	var wg sync.WaitGroup
	for _, i := range rand.Perm(leaders) {
		wg.Go(func() {
			ip := cluster.FloatingIP{Client: client, Address: web.FloatingIP, FixedIP: fixedIP(100 + i)}
			err := ip.Associate(t.Context(), uint64(i+1))
			if _, stale := errors.AsType[*lock.StaleTokenError](err); err != nil && (!stale || i == leaders-1) {
				t.Errorf("token %d: %v", i+1, err)
			}
		})
	}
	wg.Wait()

	ip := neutron.reload(web)
	if ip.PortID != portIDs[leaders-1] || ip.Description != fmt.Sprintf("web address kith-token=%d", leaders) {
		t.Errorf("the address is %+v", ip)
	}
}

// TestRealOverlappingNetworks: ports in several networks have the fixed address of this server.
func TestRealOverlappingNetworks(t *testing.T) {
	client := realClient(t)
	neutron := newNeutron(t, client)
	web := neutron.floatingIP("")
	address, token := fixedIP(120), uint64(0)
	associate := func(network string) error {
		token++
		ip := cluster.FloatingIP{Client: client, Address: web.FloatingIP, FixedIP: address, Network: network}
		return ip.Associate(t.Context(), token)
	}
	expect := func(network, port string) {
		t.Helper()
		if err := associate(network); err != nil || neutron.reload(web).PortID != port {
			t.Errorf("with the network %q: %v; the address is %+v, want the port %s", network, err, neutron.reload(web), port)
		}
	}

	// Only one network has a router.
	neutron.port(neutron.network("isolated", false), "", address)
	red := neutron.network("red", true)
	redPort := neutron.port(red, "", address)
	expect("", redPort)

	// Two have one.
	blue := neutron.network("blue", true)
	bluePort := neutron.port(blue, "", address)
	if err := associate(""); err == nil || !strings.Contains(err.Error(), "set Network") || !strings.Contains(err.Error(), blue.NetworkID) {
		t.Errorf("the error is %v", err)
	}
	expect("blue", bluePort)
	expect(red.NetworkID, redPort)

	// One port belongs to this machine.
	interfaces, err := net.Interfaces()
	must(t, err)
	for _, local := range interfaces {
		if len(local.HardwareAddr) == 6 {
			expect("", neutron.port(neutron.network("green", true), local.HardwareAddr.String(), address))
			break
		}
	}
}

// TestRealPortWithFloatingIP: a server keeps a floating IP of its own, and the error says what to do.
func TestRealPortWithFloatingIP(t *testing.T) {
	client := realClient(t)
	neutron := newNeutron(t, client)
	private := neutron.network("private", true)
	port := neutron.port(private, "", fixedIP(130), fixedIP(131))
	own, web, mail := neutron.floatingIP(""), neutron.floatingIP(""), neutron.floatingIP("")
	update := floatingips.UpdateOpts{PortID: &port, FixedIP: fixedIP(130)}
	must(t, floatingips.Update(t.Context(), neutron.client, own.ID, update).Err)
	expectConflict := func(err error, other *floatingips.FloatingIP) {
		t.Helper()
		if !errors.Is(err, openstack.ErrConflict) || !strings.Contains(err.Error(), "already has the floating IP "+other.FloatingIP) {
			t.Errorf("the error is %v", err)
		}
	}

	ip := cluster.FloatingIP{Client: client, Address: web.FloatingIP, FixedIP: fixedIP(130)}
	expectConflict(ip.Associate(t.Context(), 1), own)
	node := kithtest.Start(t, 1, kithtest.Options{}).Node("alpha")
	expectConflict(ip.Lead(t.Context(), node, "web", func(context.Context) error { return errors.New("leads") }), own)

	// The other fixed address is free, for one floating IP.
	ip.FixedIP = fixedIP(131)
	must(t, ip.Associate(t.Context(), 1))
	ip.Address = mail.FloatingIP
	expectConflict(ip.Associate(t.Context(), 1), web)

	if neutron.reload(own).PortID != port || neutron.reload(web).PortID != port {
		t.Errorf("the addresses are %+v and %+v", neutron.reload(own), neutron.reload(web))
	}
}

// neutron creates resources in a real network service, around one external network.
type neutron struct {
	t      *testing.T
	client *gophercloud.ServiceClient
	public *subnets.Subnet
}

func newNeutron(t *testing.T, client *openstack.Client) *neutron {
	service, err := client.Service(t.Context(), "network")
	must(t, err)

	n := &neutron{t: t, client: service}
	public := external.CreateOptsExt{CreateOptsBuilder: networks.CreateOpts{Name: "public"}, External: new(true)}
	n.public = n.subnet(public, "203.0.113.0/24")
	return n
}

func (n *neutron) subnet(create networks.CreateOptsBuilder, cidr string) *subnets.Subnet {
	network, err := networks.Create(n.t.Context(), n.client, create).Extract()
	must(n.t, err)

	opts := subnets.CreateOpts{NetworkID: network.ID, IPVersion: 4, CIDR: cidr, EnableDHCP: new(false)}
	subnet, err := subnets.Create(n.t.Context(), n.client, opts).Extract()
	must(n.t, err)
	return subnet
}

// network creates a network for the addresses of fixedIP, with or without a router.
func (n *neutron) network(name string, routed bool) *subnets.Subnet {
	ctx := n.t.Context()
	subnet := n.subnet(networks.CreateOpts{Name: name}, "10.0.0.0/24")
	if routed {
		gateway := &routers.GatewayInfo{NetworkID: n.public.NetworkID}
		router, err := routers.Create(ctx, n.client, routers.CreateOpts{GatewayInfo: gateway}).Extract()
		must(n.t, err)
		must(n.t, routers.AddInterface(ctx, n.client, router.ID, routers.AddInterfaceOpts{SubnetID: subnet.ID}).Err)
	}
	return subnet
}

// port creates a port until the test ends, and returns its ID. The MAC address may be "".
func (n *neutron) port(subnet *subnets.Subnet, mac string, addresses ...string) string {
	var fixed []ports.IP
	for _, address := range addresses {
		fixed = append(fixed, ports.IP{SubnetID: subnet.ID, IPAddress: address})
	}

	opts := ports.CreateOpts{NetworkID: subnet.NetworkID, MACAddress: mac, FixedIPs: fixed}
	port, err := ports.Create(n.t.Context(), n.client, opts).Extract()
	must(n.t, err)
	n.t.Cleanup(func() { must(n.t, ports.Delete(context.Background(), n.client, port.ID).ExtractErr()) })
	return port.ID
}

// floatingIP creates a floating IP until the test ends.
func (n *neutron) floatingIP(description string) *floatingips.FloatingIP {
	opts := floatingips.CreateOpts{FloatingNetworkID: n.public.NetworkID, Description: description}
	ip, err := floatingips.Create(n.t.Context(), n.client, opts).Extract()
	must(n.t, err)
	n.t.Cleanup(func() { must(n.t, floatingips.Delete(context.Background(), n.client, ip.ID).ExtractErr()) })
	return ip
}

func (n *neutron) reload(ip *floatingips.FloatingIP) *floatingips.FloatingIP {
	ip, err := floatingips.Get(n.t.Context(), n.client, ip.ID).Extract()
	must(n.t, err)
	return ip
}
