package openstack

import (
	"cmp"
	"context"
	"iter"
	"net/netip"
	"slices"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/flavors"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/keypairs"
	"github.com/gophercloud/gophercloud/v2/openstack/compute/v2/servers"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"
	"github.com/gophercloud/gophercloud/v2/pagination"
)

// Server is a virtual machine.
type Server struct {
	ID, Name string
	// Status is ACTIVE when the server runs, BUILD before that, and ERROR if it could not be created.
	Status string
	// ImageID is empty if the server boots from a volume.
	ImageID, FlavorID string
	// Addresses are sorted by network.
	Addresses []Address
	Metadata  map[string]string
	Created   time.Time
	// Password is the administrator's password. Only CreateServer returns it.
	Password string
}

// Address is an address of a server.
type Address struct {
	Network  string // name of the network
	IP       netip.Addr
	Floating bool
}

// ServerOptions describe a new server. Name and FlavorID are required, and so is ImageID, unless the cloud has a
// default.
type ServerOptions struct {
	Name              string
	ImageID, FlavorID string
	// NetworkIDs are the networks to connect. Default: the only network of the project.
	NetworkIDs     []string
	SecurityGroups []string
	// KeyName is the name of a key pair for SSH.
	KeyName          string
	AvailabilityZone string
	Metadata         map[string]string
	// UserData is the data that cloud-init reads in the server, for example a shell script.
	UserData []byte
}

// CreateServer creates a server and returns its ID and password. It does not wait until the server runs: see
// [Client.Server] for its status.
func (c *Client) CreateServer(ctx context.Context, opts ServerOptions) (Server, error) {
	op := "create server " + opts.Name
	service, err := c.service(ctx, "compute")
	if err != nil {
		return Server{}, wrap(op, err)
	}
	create := servers.CreateOpts{
		Name:             opts.Name,
		ImageRef:         opts.ImageID,
		FlavorRef:        opts.FlavorID,
		SecurityGroups:   opts.SecurityGroups,
		AvailabilityZone: opts.AvailabilityZone,
		Metadata:         opts.Metadata,
		UserData:         opts.UserData,
	}
	if len(opts.NetworkIDs) > 0 {
		var networks []servers.Network
		for _, id := range opts.NetworkIDs {
			networks = append(networks, servers.Network{UUID: id})
		}
		create.Networks = networks
	}
	withKey := keypairs.CreateOptsExt{CreateOptsBuilder: create, KeyName: opts.KeyName}
	created, err := servers.Create(ctx, service, withKey, nil).Extract()
	if err != nil {
		return Server{}, wrap(op, err)
	}
	server := newServer(*created)
	server.Name = opts.Name // the service sends little more than the ID
	return server, nil
}

// DeleteServer deletes a server. It fails with [ErrNotFound] if there is none with this ID.
func (c *Client) DeleteServer(ctx context.Context, id string) error {
	service, err := c.service(ctx, "compute")
	if err == nil {
		err = servers.Delete(ctx, service, id).ExtractErr()
	}
	return wrap("delete server "+id, err)
}

// Server returns the server with an ID, or [ErrNotFound].
func (c *Client) Server(ctx context.Context, id string) (Server, error) {
	op := "get server " + id
	service, err := c.service(ctx, "compute")
	if err != nil {
		return Server{}, wrap(op, err)
	}
	server, err := servers.Get(ctx, service, id).Extract()
	if err != nil {
		return Server{}, wrap(op, err)
	}
	return newServer(*server), nil
}

// Servers lists the servers of the project. After an error, the iteration ends.
func (c *Client) Servers(ctx context.Context) iter.Seq2[Server, error] {
	return list(ctx, c, "compute", "list servers",
		func(s *gophercloud.ServiceClient) pagination.Pager { return servers.List(s, nil) },
		servers.ExtractServers, newServer)
}

func newServer(s servers.Server) Server {
	server := Server{ID: s.ID, Name: s.Name, Status: s.Status, Metadata: s.Metadata, Created: s.Created, Password: s.AdminPass}
	server.ImageID, _ = s.Image["id"].(string)
	server.FlavorID, _ = s.Flavor["id"].(string)
	for network, list := range s.Addresses {
		addresses, _ := list.([]any)
		for _, item := range addresses {
			fields, _ := item.(map[string]any)
			text, _ := fields["addr"].(string)
			if ip, err := netip.ParseAddr(text); err == nil {
				floating := fields["OS-EXT-IPS:type"] == "floating"
				server.Addresses = append(server.Addresses, Address{Network: network, IP: ip, Floating: floating})
			}
		}
	}
	slices.SortStableFunc(server.Addresses, func(a, b Address) int { return cmp.Compare(a.Network, b.Network) })
	return server
}

// Flavor is a size of servers.
type Flavor struct {
	ID, Name string
	CPUs     int
	RAM      int // MiB
	Disk     int // GiB
}

// Flavors lists the flavors of the cloud. After an error, the iteration ends.
func (c *Client) Flavors(ctx context.Context) iter.Seq2[Flavor, error] {
	return list(ctx, c, "compute", "list flavors",
		func(s *gophercloud.ServiceClient) pagination.Pager { return flavors.ListDetail(s, nil) },
		flavors.ExtractFlavors,
		func(f flavors.Flavor) Flavor {
			return Flavor{ID: f.ID, Name: f.Name, CPUs: f.VCPUs, RAM: f.RAM, Disk: f.Disk}
		})
}

// Image is a disk image that servers start from.
type Image struct {
	ID, Name string
	// Status is active if the image can be used.
	Status  string
	Size    int64 // bytes
	Created time.Time
}

// Images lists the images that the project can use. After an error, the iteration ends.
func (c *Client) Images(ctx context.Context) iter.Seq2[Image, error] {
	return list(ctx, c, "image", "list images",
		func(s *gophercloud.ServiceClient) pagination.Pager { return images.List(s, nil) },
		images.ExtractImages,
		func(i images.Image) Image {
			return Image{ID: i.ID, Name: i.Name, Status: string(i.Status), Size: i.SizeBytes, Created: i.CreatedAt}
		})
}
