package cluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/floatingips"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/extensions/layer3/routers"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/networks"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"
)

// findPort returns the ID of this server's port. Networks may overlap, so several ports can have its
// fixed address. In that case findPort picks the port with a MAC address of this machine, or else
// the only port that the floating IP can reach.
func (f FloatingIP) findPort(ctx context.Context, client *gophercloud.ServiceClient, ip *floatingips.FloatingIP) (string, error) {
	found, err := listPorts(ctx, client, ports.ListOpts{FixedIPs: []ports.FixedIPOpts{{IPAddress: f.FixedIP}}})
	if err != nil {
		return "", err
	}
	found = slices.DeleteFunc(found, func(p ports.Port) bool {
		return strings.HasPrefix(p.DeviceOwner, "network:") // routers and DHCP servers
	})

	where := "of the project"
	if f.Network != "" {
		ids, err := networkIDs(ctx, client, f.Network)
		if err != nil {
			return "", err
		}
		found = slices.DeleteFunc(found, func(p ports.Port) bool { return !slices.Contains(ids, p.NetworkID) })
		where = "in the network " + f.Network
	}

	if len(found) > 1 {
		found = prefer(found, isLocal)
	}
	if len(found) > 1 && f.FixedIP != "" {
		routed, err := routedNetworks(ctx, client, ip.FloatingNetworkID)
		if err != nil {
			return "", err
		}
		found = prefer(found, func(p ports.Port) bool { return slices.Contains(routed, p.NetworkID) })
	}
	if len(found) == 1 {
		return found[0].ID, nil
	}

	err = fmt.Errorf("%d ports %s have the fixed address %q, which must be that of this server", len(found), where, f.FixedIP)
	if len(found) == 0 || f.FixedIP == "" {
		return "", err
	}
	var ids []string
	for _, p := range found {
		ids = append(ids, p.NetworkID)
	}
	slices.Sort(ids)
	return "", fmt.Errorf("%w: set Network (--network) to one of the networks %s", err, strings.Join(ids, ", "))
}

// prefer returns the ports that match, or all of them if no port matches.
func prefer(all []ports.Port, match func(ports.Port) bool) []ports.Port {
	if !slices.ContainsFunc(all, match) {
		return all
	}
	return slices.DeleteFunc(all, func(p ports.Port) bool { return !match(p) })
}

// isLocal reports whether this machine has an interface with the MAC address of a port.
func isLocal(port ports.Port) bool {
	interfaces, _ := net.Interfaces() // without them, no port is known to be local
	return slices.ContainsFunc(interfaces, func(i net.Interface) bool {
		return len(i.HardwareAddr) > 0 && strings.EqualFold(i.HardwareAddr.String(), port.MACAddress)
	})
}

// networkIDs returns the IDs that a name or an ID of a network can mean.
func networkIDs(ctx context.Context, client *gophercloud.ServiceClient, network string) ([]string, error) {
	pages, err := networks.List(client, networks.ListOpts{Name: network}).AllPages(ctx)
	if err != nil {
		return nil, err
	}
	named, err := networks.ExtractNetworks(pages)

	ids := []string{network}
	for _, n := range named {
		ids = append(ids, n.ID)
	}
	return ids, err
}

// routedNetworks returns the IDs of the networks that a router connects to an external network. It
// returns none if the user has no access to routers.
func routedNetworks(ctx context.Context, client *gophercloud.ServiceClient, external string) ([]string, error) {
	pages, err := routers.List(client, routers.ListOpts{}).AllPages(ctx)
	if gophercloud.ResponseCodeIs(err, http.StatusForbidden) || gophercloud.ResponseCodeIs(err, http.StatusNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	all, err := routers.ExtractRouters(pages)
	if err != nil {
		return nil, err
	}

	var ids []string
	for _, router := range all {
		if router.GatewayInfo.NetworkID != external {
			continue
		}
		interfaces, err := listPorts(ctx, client, ports.ListOpts{DeviceID: router.ID})
		if err != nil {
			return nil, err
		}
		for _, p := range interfaces {
			ids = append(ids, p.NetworkID)
		}
	}
	return ids, nil
}

func listPorts(ctx context.Context, client *gophercloud.ServiceClient, opts ports.ListOpts) ([]ports.Port, error) {
	pages, err := ports.List(client, opts).AllPages(ctx)
	if err != nil {
		return nil, err
	}
	return ports.ExtractPorts(pages)
}
