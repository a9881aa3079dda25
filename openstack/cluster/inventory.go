package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/servers"
	"github.com/gophercloud/gophercloud/v2/openstack/networking/v2/ports"
	"github.com/gophercloud/gophercloud/v2/pagination"

	"github.com/kith-go/kith/openstack"
)

// partialResults is the version of the compute service, from 2019, that also lists servers whose
// details it cannot read at the moment. Earlier versions omit such servers.
const partialResults = "2.69"

// server has the fields of a server that this package reads.
type server struct {
	ID        string
	Project   string `json:"tenant_id"`
	Name      string
	Status    string
	Metadata  map[string]string
	Addresses map[string][]address
}

type address struct {
	Addr string
	Type string `json:"OS-EXT-IPS:type"`
}

// inventory holds the servers of a project.
//
// The compute service lists the servers of a cell that is down only in the space that is left on
// the first page. So a list with several pages can omit servers without any sign of it, and only a
// request for a server's ID proves that it does not exist.
type inventory struct {
	compute *gophercloud.ServiceClient
	servers []server
	seen    map[string]bool // IDs that were listed or requested
	paged   bool            // the first page was full
}

// listServers returns the servers that the compute service lists.
func listServers(ctx context.Context, client *openstack.Client) (*inventory, error) {
	shared, err := client.Service(ctx, "compute")
	if err != nil {
		return nil, err
	}
	compute := *shared
	compute.Microversion = partialResults
	inv := &inventory{compute: &compute, seen: map[string]bool{}}

	// A filter would leave out servers that cannot be read.
	err = servers.List(&compute, nil).EachPage(ctx, func(_ context.Context, page pagination.Page) (bool, error) {
		var listed []server
		if err := servers.ExtractServersInto(page, &listed); err != nil {
			return false, err
		}
		for _, s := range listed {
			inv.add(s)
		}

		next, err := page.NextPageURL()
		inv.paged = inv.paged || next != ""
		return !slices.ContainsFunc(listed, server.unreadable), err // with an unreadable server, later pages may fail
	})
	return inv, err
}

// unreadable reports whether the server is in a cell that is down.
func (s server) unreadable() bool { return s.Status == "UNKNOWN" }

func (inv *inventory) add(s server) {
	if !inv.seen[s.ID] && s.Status != "DELETED" && s.Status != "SOFT_DELETED" {
		inv.servers = append(inv.servers, s)
	}
	inv.seen[s.ID] = true
}

// confirm asks for each of the servers that the list has omitted, and adds those that exist.
func (inv *inventory) confirm(ctx context.Context, ids []string) error {
	for _, id := range ids {
		if inv.seen[id] {
			continue
		}

		var s server
		err := servers.Get(ctx, inv.compute, id).ExtractInto(&s)
		switch {
		case gophercloud.ResponseCodeIs(err, http.StatusNotFound):
			inv.seen[id] = true
		case err != nil:
			return fmt.Errorf("%w: cannot confirm that the server %s was deleted: %w", ErrIncomplete, id, err)
		default:
			inv.add(s)
		}
	}
	return nil
}

// attachedServers returns the IDs of the project's servers according to the network service, which
// is not affected by a cell that is down. It returns none if the user has no access to such a
// service.
func attachedServers(ctx context.Context, client *openstack.Client, project string) ([]string, error) {
	network, err := client.Service(ctx, "network")
	if _, none := errors.AsType[*gophercloud.ErrEndpointNotFound](err); none {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	// Without the filter, administrators would get the ports of all projects.
	all, err := listPorts(ctx, network, ports.ListOpts{ProjectID: project})
	if gophercloud.ResponseCodeIs(err, http.StatusForbidden) {
		return nil, nil
	}

	var ids []string
	for _, port := range all {
		if strings.HasPrefix(port.DeviceOwner, "compute:") && port.DeviceID != "" {
			ids = append(ids, port.DeviceID)
		}
	}
	return ids, err
}
