package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kith-go/kith/openstack"
	"github.com/kith-go/kith/peers"
)

// Metadata of servers.
const (
	metadataCluster = "kith-cluster"
	metadataPort    = "kith-port"
	metadataPID     = "kith-pid"
)

const (
	// DefaultPort is used if neither the server nor Servers.Port says otherwise.
	DefaultPort = 6000
	// DefaultInterval is used if Servers.Interval is 0.
	DefaultInterval = 15 * time.Second

	// requestTimeout limits an attempt to read the servers.
	requestTimeout = 10 * time.Second
)

// ErrIncomplete is returned while the cloud cannot describe all servers of a cluster, because a
// server is being built, has no address, or is in a part of the cloud that does not answer.
var ErrIncomplete = errors.New("the list of servers is incomplete")

// Servers are the peers of a cluster: the servers of a project whose metadata contains kith-cluster=NAME. Client and
// Cluster are required.
//
// A peer has the name of its server. Its message port is in the metadata kith-port, and its
// precedence ID in kith-pid. Without kith-pid, the precedence ID is derived from the server's ID, so
// that every node computes the same list.
type Servers struct {
	Client  *openstack.Client
	Cluster string // NAME; also the cluster's name in the peers list

	// Network is the name of the network in which the peers reach each other. It is required if a
	// server has fixed addresses in several networks.
	Network string
	// Port is the message port of servers without the metadata kith-port. 0 means [DefaultPort].
	Port uint16
	// Interval is the time between two requests of Follow. 0 means [DefaultInterval].
	Interval time.Duration
	// Logger receives changes and failures. Nil means slog.Default().
	Logger *slog.Logger
}

// Peers returns the present list, sorted by PID. It blocks until the compute service has answered or ctx ends.
//
// Errors are [ErrIncomplete], a *peers.InvalidError with all faults of the list, for example because there is no such
// server or two have the same name, and the errors of the client.
func (s Servers) Peers(ctx context.Context) (*peers.Peers, error) {
	list, _, err := s.next(ctx, nil)
	return list, err
}

// next returns the current list and the IDs of its servers, given the peers known from the previous
// list. It omits a known peer only if the cloud has confirmed that its server is gone. The ID of a
// known peer may be "".
func (s Servers) next(ctx context.Context, known serverIDs) (list *peers.Peers, ids serverIDs, err error) {
	inv, err := s.inventory(ctx, known)
	if err == nil {
		list, ids, err = s.peers(inv.servers)
	}
	if err == nil && inv.paged {
		err = unconfirmed(known, inv.servers)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("cluster: servers with %s=%s: %w", metadataCluster, s.Cluster, err)
	}
	return list, ids, nil
}

// inventory lists the servers of the project, and asks for the servers that the list may have
// omitted.
func (s Servers) inventory(ctx context.Context, known serverIDs) (*inventory, error) {
	inv, err := listServers(ctx, s.Client)
	if err != nil || slices.ContainsFunc(inv.servers, server.unreadable) {
		return inv, err
	}

	expected := slices.DeleteFunc(slices.Sorted(maps.Values(known)), func(id string) bool { return id == "" })
	if len(expected) == 0 && inv.paged && len(inv.servers) > 0 {
		if expected, err = attachedServers(ctx, s.Client, inv.servers[0].Project); err != nil {
			return nil, fmt.Errorf("%w: cannot compare it with the ports of the project: %w", ErrIncomplete, err)
		}
	}
	return inv, inv.confirm(ctx, expected)
}

// unconfirmed returns an error if a known peer has neither an ID nor a server with its name.
func unconfirmed(known serverIDs, all []server) error {
	for _, name := range slices.Sorted(maps.Keys(known)) {
		if known[name] == "" && !slices.ContainsFunc(all, func(s server) bool { return s.Name == name }) {
			return fmt.Errorf("%w: cannot confirm that the server %s was deleted, because its ID is unknown: "+
				"if it was, remove it from the peers file", ErrIncomplete, name)
		}
	}
	return nil
}

// peers returns the list for the servers of a project.
func (s Servers) peers(all []server) (*peers.Peers, serverIDs, error) {
	list := &peers.Peers{Info: map[string]any{"cluster": s.Cluster}}
	ids := serverIDs{}
	for _, server := range all {
		switch {
		case server.unreadable():
			return nil, nil, fmt.Errorf("%w: the cloud cannot read %s at the moment", ErrIncomplete, server.ID)
		case server.Metadata[metadataCluster] != s.Cluster:
			continue
		case len(server.Addresses) == 0 && server.Status == "ERROR": // the server was never built
			continue
		}

		p, err := s.peer(server)
		if err != nil {
			return nil, nil, err
		}
		list.Peers = append(list.Peers, p)
		ids[p.Name] = server.ID
	}

	list.Peers = list.Sorted()
	return list, ids, list.Validate()
}

func (s Servers) peer(server server) (*peers.Peer, error) {
	p := &peers.Peer{Name: server.Name, Port: cmp.Or(s.Port, DefaultPort)}
	if text, ok := server.Metadata[metadataPort]; ok {
		port, err := strconv.ParseUint(text, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("%s: the metadata %s=%s is no port", server.Name, metadataPort, text)
		}
		p.Port = uint16(port)
	}
	if text, ok := server.Metadata[metadataPID]; ok {
		pid, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, fmt.Errorf("%s: the metadata %s=%s is no precedence ID", server.Name, metadataPID, text)
		}
		p.PID = uint32(pid)
	} else {
		p.PID = max(1, crc32.ChecksumIEEE([]byte(server.ID))>>1) // leaves room above, for nodes that join by themselves
	}
	ip, err := s.address(server)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", server.Name, err)
	}
	p.IPAddr = ip.String()
	return p, nil
}

// address returns the address of a server in the network of the peers: the lowest address,
// preferring IPv4.
func (s Servers) address(server server) (netip.Addr, error) {
	var found []netip.Addr
	var networks []string
	for network, addresses := range server.Addresses {
		if s.Network != "" && network != s.Network {
			continue
		}
		before := len(found)
		for _, a := range addresses {
			if ip, err := netip.ParseAddr(a.Addr); err == nil && a.Type != "floating" {
				found = append(found, ip)
			}
		}
		if len(found) > before {
			networks = append(networks, network)
		}
	}
	switch {
	case len(networks) > 1:
		slices.Sort(networks)
		return netip.Addr{}, fmt.Errorf("it has addresses in the networks %s: say which one the peers use", strings.Join(networks, ", "))
	case len(found) == 0:
		return netip.Addr{}, fmt.Errorf("%w: it has no address yet", ErrIncomplete)
	}
	return slices.MinFunc(found, netip.Addr.Compare), nil
}

// Contacts returns the control ports of the servers in the form that kith's Config.Join and "kith
// agent --join" accept. A new node that has no peers file, and whose own server does not have the
// metadata, joins the cluster through these addresses. It blocks and fails as [Servers.Peers] does.
func (s Servers) Contacts(ctx context.Context) (string, error) {
	list, err := s.Peers(ctx)
	if err != nil {
		return "", err
	}
	var contacts []string
	for _, p := range list.Peers {
		contacts = append(contacts, p.ControlEndpoint())
	}
	return strings.Join(contacts, ","), nil
}
