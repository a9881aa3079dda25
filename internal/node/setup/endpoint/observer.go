package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kith-go/kith/internal/node/roster/discovery"
	"github.com/kith-go/kith/internal/node/roster/peerlist"
	"github.com/kith-go/kith/peers"
)

// Observe asks a member for the agreed list, without being added to it. The contacts are addrs and
// the peers of own, which may be nil. It sets Name, Cluster and Observer in c.
//
// It blocks until a member answers, the cluster refuses, or ctx ends.
func (c *Config) Observe(ctx context.Context, addrs []string, own *peers.Peers, port uint16) (*peers.Peers, error) {
	c.Name = cmp.Or(c.Name, observerName(c.Host.Name))
	self := &peers.Peer{Name: c.Name, PID: c.PID, Port: port}
	if err := peerlist.CheckObserver(own, c.Name); err != nil {
		return nil, fmt.Errorf("kith: %w", err)
	}

	// The addresses to join may lead to this port, and the expected nodes would keep waiting while
	// the port is silent.
	if c.Expect > 0 && port != 0 && own == nil {
		report := discovery.Report{Self: self.Clone(), Observer: true, Expect: c.Expect}
		if _, err := c.Discover(ctx, discovery.Config{Contacts: addrs, Report: report}); err != nil {
			return nil, err
		}
	}

	// Random order spreads a fleet over the members.
	contacts := slices.Clone(addrs)
	if own != nil {
		c.Cluster = givenName(c.Cluster, own)
		for _, i := range rand.Perm(len(own.Peers)) {
			contacts = append(contacts, own.Peers[i].ControlEndpoint())
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { contacts[i], contacts[j] = contacts[j], contacts[i] })

	r := request{Observer: true, name: c.Name, key: c.Key}
	if own != nil {
		r.doubt = doubtUntil(time.Now().Add(doubtTime), own)
	}
	a, err := c.send(ctx, r, contacts)
	if err != nil {
		return nil, fmt.Errorf("kith: the observer %s cannot join: %w", c.Name, err)
	}

	// A loopback connection means that both nodes are on one machine, so other nodes can reach this
	// node at the member's IP address.
	addr := a.local
	if !addr.IsValid() || addr.IsLoopback() {
		addr = a.member.Addr.Addr()
	}
	peerlist.SetHost(self, cmp.Or(c.JoinHost(), addr.String()))

	c.Observer = self
	return a.list, nil
}

// doubtTime is how long an observer with its own list distrusts an answer that has none of the other
// peers in that list, and asks other peers instead.
const doubtTime = 3 * time.Second

// doubtUntil returns a request.doubt. A node of another cluster may have the address of a listed peer.
// Its answer then has no other entry of own. The same happens if own is outdated, so the doubt lasts
// only until end.
func doubtUntil(end time.Time, own *peers.Peers) func(answer) error {
	return func(a answer) error {
		others := slices.DeleteFunc(own.Sorted(), func(p *peers.Peer) bool { return p.Name == a.member.Name })
		known := func(p *peers.Peer) bool {
			entry, err := a.list.Get(p.Name)
			return err == nil && entry.ControlEndpoint() == p.ControlEndpoint()
		}

		if len(others) == 0 || slices.ContainsFunc(others, known) || !time.Now().Before(end) {
			return nil
		}
		return fmt.Errorf("%s at %s lists no other peer of this node's list", a.member.Name, a.member.Addr)
	}
}

// observerName returns a name that no other observer has, on this host or on another host with the
// same name.
func observerName(host string) string {
	const maxHost = 48

	host = strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || r == '_' {
			return r
		}
		return '-'
	}, host)
	host = strings.Trim(host[:min(len(host), maxHost)], "-")

	return fmt.Sprintf("%s-%08x", cmp.Or(host, "observer"), rand.Uint32())
}
