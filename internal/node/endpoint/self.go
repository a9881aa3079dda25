package endpoint

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/kith-go/kith/internal/node/peerlist"
	"github.com/kith-go/kith/peers"
)

// ErrNoMatchingPeer means that it is not clear which peer of the list this node is.
var ErrNoMatchingPeer = errors.New("kith: which peer is this node?")

// self finds this node in the list: by name, by PID, by the address that it advertises, else by this
// machine's host name or addresses.
func (c *Config) self(list *peers.Peers) (*peers.Peer, error) {
	switch {
	case c.Observer != nil:
		return c.Observer, nil
	case c.Standalone:
		return list.Peers[0].Clone(), nil
	case c.Name != "" || c.PID != 0:
		return named(list, c.Name, c.PID)
	}

	candidates, match := byHost(list, c.Advertise), "have the address of Config.Advertise"
	if len(candidates) == 0 {
		candidates, match = list.Local(c.Host.Name), "have this host's name"
	}
	if len(candidates) == 0 {
		candidates, match = byAddress(list, c.Host.Addresses), "have an address of this host"
	}

	switch len(candidates) {
	case 1:
		return candidates[0].Clone(), nil
	case 0:
		return nil, fmt.Errorf("%w no peer has this host's name or one of its addresses; set Config.Name (kith agent --name) to one of: %s",
			ErrNoMatchingPeer, describe(list.Peers))
	}
	return nil, fmt.Errorf("%w %d peers %s; set Config.Name (kith agent --name) to one of: %s",
		ErrNoMatchingPeer, len(candidates), match, describe(candidates))
}

// MayBeListed reports whether an entry of list has the name or an address of this node, which need
// not be the only such entry.
func (e *Endpoint) MayBeListed(list *peers.Peers) bool {
	if _, err := list.Get(e.Self.Name); err == nil || e.cfg.Name != "" {
		return err == nil
	}
	return len(list.Local(e.cfg.Host.Name))+len(byAddress(list, e.cfg.Host.Addresses)) > 0
}

func named(list *peers.Peers, name string, pid uint32) (*peers.Peer, error) {
	i := slices.IndexFunc(list.Peers, func(p *peers.Peer) bool {
		return (name == "" || p.Name == name) && (pid == 0 || p.PID == pid)
	})
	if i >= 0 {
		return list.Peers[i].Clone(), nil
	}
	var wanted []string
	if name != "" {
		wanted = append(wanted, fmt.Sprintf("named %q", name))
	}
	if pid != 0 {
		wanted = append(wanted, fmt.Sprintf("with PID %d", pid))
	}
	return nil, fmt.Errorf("%w no peer %s; the list has: %s", ErrNoMatchingPeer, strings.Join(wanted, " and "), describe(list.Peers))
}

func byHost(list *peers.Peers, host string) (found []*peers.Peer) {
	for _, p := range list.Peers {
		if peerlist.HasHost(p, host) {
			found = append(found, p)
		}
	}
	return found
}

func byAddress(list *peers.Peers, addresses []netip.Addr) (found []*peers.Peer) {
	for _, p := range list.Peers {
		ip, err := netip.ParseAddr(p.IPAddr)
		if err == nil && (ip.IsLoopback() || slices.Contains(addresses, ip.Unmap())) {
			found = append(found, p)
		}
	}
	return found
}

func describe(list []*peers.Peer) string {
	const limit = 10
	var lines []string
	for _, p := range list[:min(len(list), limit)] {
		lines = append(lines, fmt.Sprintf("%s (pid %d, %s)", p.Name, p.PID, p.Host()))
	}
	if len(list) > limit {
		lines = append(lines, fmt.Sprintf("and %d more", len(list)-limit))
	}
	return strings.Join(lines, ", ")
}

// IsListed reports whether Find would find this node in the list.
func (c *Config) IsListed(list *peers.Peers) bool {
	_, err := c.self(list)
	return err == nil
}
