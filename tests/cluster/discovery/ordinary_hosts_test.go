package discovery_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/base/wakeup"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
)

const threeNamedSeeds = "app-0:7000,app-1:7000,app-2:7000"

// slowDNS is a network on which each lookup takes a while.
type slowDNS struct {
	kith.Network
	delay time.Duration
}

func (s slowDNS) Resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if _, notIP := netip.ParseAddr(host); notIP != nil && !wakeup.Sleep(ctx, s.delay) {
		return nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "i/o timeout", Name: host, IsTimeout: true}
	}
	return s.Network.Resolve(ctx, host)
}

func (s slowDNS) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	if _, err := s.Resolve(ctx, host); err != nil {
		return nil, err
	}
	return s.Network.Dial(ctx, address)
}

func TestFirstNameServerDown(t *testing.T) {
	withList := func(c *kith.Config) {
		c.Join, c.Expect, c.Peers = "", 0, new(peers.Peers)
		for i := range uint32(3) {
			name := fmt.Sprint("app-", i)
			c.Peers.Peers = append(c.Peers.Peers, &peers.Peer{PID: i + 1, Name: name, Hostname: name, Port: 6000})
		}
	}
	joiner := func(c *kith.Config) { c.Expect = 0 }
	observer := func(c *kith.Config) { c.Expect, c.Observer, c.Dir = 0, true, "" }

	for name, tt := range map[string]struct {
		delay time.Duration
		first func(*kith.Config)
	}{
		"seeds and a search domain": {10010 * time.Millisecond, func(*kith.Config) {}},
		"peers list":                {5010 * time.Millisecond, withList},
	} {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.publish(3)
				s.config.Join = threeNamedSeeds
				slow := func(c *kith.Config) { c.Network = slowDNS{c.Network, tt.delay} }

				first := s.start(0, slow, tt.first)
				s.oneCluster(first, s.start(1, slow, tt.first), s.start(2, slow, tt.first))
				s.oneCluster(first, s.start(3, slow, joiner), s.start(4, slow, observer))
			})
		})
	}
}

func TestBindWithOwnNameOnLoopback(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.publish(3)
		s.config.Join = threeNamedSeeds

		var replicas []startingReplica
		for i := range 3 {
			names := s.network.Names()
			names[fmt.Sprint("app-", i)] = []netip.Addr{netip.MustParseAddr("127.0.1.1")}
			s.network.Host(s.addr(i)).SetDNS(memnet.DNS{Names: names})
			replicas = append(replicas, s.start(i, func(c *kith.Config) { c.Bind = s.addr(i).String() }))
		}
		s.oneCluster(replicas...)
	})
}

func TestRemoteClusterRefusesLoopback(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.publish(1)
		s.config.Expect = 1
		member := s.oneCluster(s.start(0))[0]

		_, err := s.start(1, func(c *kith.Config) { c.Bind = "127.0.0.1" })()
		if err == nil || !strings.Contains(err.Error(), "loopback address") || len(member.Peers().Peers) != 1 {
			t.Errorf("the list has %d peers, and the error is %v", len(member.Peers().Peers), err)
		}
	})
}

func TestWaitingNodeLogsRemedy(t *testing.T) {
	for _, tt := range []struct{ join, want string }{
		{"app-0:7000", "a load balancer, or DNS that returns a sample"},
		{"app-0:7000,app-8:7000,app-9:7000", "before they are healthy"},
		{threeNamedSeeds, "two unrelated ports"},
	} {
		withStatefulSet(t, func(t *testing.T, s *statefulSet) {
			s.publish(3)
			s.config.Join = tt.join
			if _, err := s.start(0)(); err == nil || !strings.Contains(s.logged(), tt.want) {
				t.Errorf("with %s, the log lacks %q; the error is %v", tt.join, tt.want, err)
			}
		})
	}
}

// The only voter of two peers leads at any address, and could edit its own entry.
func TestLeaderDoesNotMoveToLoopback(t *testing.T) {
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.config.Expect = 1
		leader := s.startOn(0)[0]
		s.oneCluster(s.start(1))
		leader.Close()

		leader = s.oneCluster(s.start(0, func(c *kith.Config) { c.Advertise = "127.0.0.1" }))[0]
		time.Sleep(5 * time.Second)
		if p, err := leader.Peers().Get("app-0"); err != nil || p.IsLoopback() {
			t.Errorf("the entry is %v, %v", p, err)
		}
	})
}
