package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/kith-go/kith/internal/base/late"
	"github.com/kith-go/kith/internal/base/retry"
	"github.com/kith-go/kith/internal/base/sockerr"
	"github.com/kith-go/kith/internal/net/link"
	"github.com/kith-go/kith/internal/node/roster/discovery"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
)

// SeedPort returns the message port of a node that has no member to ask: the configured one unless
// that is 0, else the one that the addresses to join have in common.
func SeedPort(configured uint16, addrs []string) (uint16, error) {
	if configured != 0 {
		return configured, nil
	}

	var common uint16
	for _, addr := range addrs {
		_, port, err := ParseAdvertise(addr)
		switch {
		case err != nil || port == 0:
			return 0, fmt.Errorf("needs addresses in Join as HOST:PORT, with control ports above %d, not %.80q", ControlOffset, addr)
		case common != 0 && port != common:
			return 0, errors.New("needs JoinPort (--port), because the addresses in Join have different ports")
		}
		common = port
	}
	return common, nil
}

// Discover completes cfg with this node's addresses, and blocks as discovery.Run does. The entry in
// cfg has the node's name, its PID and its message port.
func (c *Config) Discover(ctx context.Context, cfg discovery.Config) (result discovery.Result, err error) {
	self := cfg.Report.Self
	if host := c.JoinHost(); host != "" {
		peerlist.SetHost(self, host)
	}

	if cfg.Link, err = c.discoveryLink(ctx, self, cfg.Contacts); err == nil {
		// Behind NAT, a node may not reach its own address.
		cfg.Contacts = slices.DeleteFunc(slices.Clone(cfg.Contacts), func(addr string) bool { return addr == self.ControlEndpoint() })
		cfg.Bind, cfg.Addresses = c.Bind, c.Host.Addresses
		result, err = discovery.Run(ctx, cfg)
	}

	switch {
	case sockerr.InUse(err):
		return result, fmt.Errorf("kith: %s cannot listen: %w; give each node of a machine its own Config.JoinPort (--port)",
			self.Name, retry.InUse(err))
	case err != nil:
		return result, fmt.Errorf("kith: %s cannot form or join a cluster: %w", self.Name, err)
	}
	return result, nil
}

// discoveryLink describes the control port of a node without a list. That is on loopback if the
// node's own host is or, without one, if all contacts are.
func (c *Config) discoveryLink(ctx context.Context, self *peers.Peer, contacts []string) (link.Config, error) {
	if self.Host() != "" {
		contacts = append([]string{self.ControlEndpoint()}, contacts...)
	}

	var hosts []string
	for _, contact := range contacts {
		if err := c.checkContact(contact, c.Key); err != nil {
			return link.Config{}, err
		}
		host, _, _ := net.SplitHostPort(contact)
		hosts = append(hosts, host)
	}

	bind := c.Bind
	remote := func(host string) bool { return !(&peers.Peer{Domain: host}).IsLoopback() }
	if !bind.IsLoopback() && (self.IsLoopback() || !slices.ContainsFunc(hosts, remote)) {
		ip, _ := netip.ParseAddr(hosts[0]) // it may be localhost
		bind = cmp.Or(ip, netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}

	return link.Config{
		Network:       c.Network,
		Bind:          net.JoinHostPort(hostOf(bind), strconv.Itoa(int(self.Control()))),
		Advertise:     cmp.Or(bind, likelyAddress(c.Host.Addresses)),
		Cluster:       c.Cluster,
		Name:          self.Name,
		Incarnation:   uint64(membership.NewIncarnation(c.Host.Now(), rand.Uint64())),
		Feature:       c.Feature,
		OldestFeature: c.OldestFeature,
		Key:           c.Key,
		SameUser:      c.sameUser(),
		Late:          late.From(ctx),
		Log:           c.Log,
	}, nil
}
