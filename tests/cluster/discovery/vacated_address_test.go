package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// onlyJoins lets a node with Expect start on a machine on which another has the port of the seeds.
func onlyJoins(c *kith.Config) { c.NoBootstrap = true }

// Each seed is rebuilt under a new name, and the old entries are removed only at the end.
func TestNewMachineAtListedAddress(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		for i := range nodes {
			sim.Must(t, nodes[i].Leave(t.Context()))
			began := time.Now()
			nodes[i] = s.oneCluster(s.start(3+i, s.at(3+i, i)))[0]
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s is ready after %v", nodes[i].Name(), took)
			}
			time.Sleep(30 * time.Second) // it gets the vote
		}

		for i := range nodes {
			old := fmt.Sprint("app-", i)
			if !strings.Contains(s.logged(), "`kith peers remove "+old+"`") {
				t.Errorf("the log has no advice about %s", old)
			}
			sim.Must(t, nodes[0].EditPeers(t.Context(), func(list *peers.Peers) error { return list.Remove(old) }))
		}
		s.awaitHosts(nodes, 0, 1, 2)
	})
}

// A member whose address a new node has taken is still a member.
func TestMemberReturnsAfterVacating(t *testing.T) {
	long.Test(t)
	for name, comeBack := range map[string]func(s *statefulSet, others []*kith.Node){
		"elsewhere": func(s *statefulSet, others []*kith.Node) {
			s.awaitHosts(append(others, s.oneCluster(s.start(3, s.at(3, 10)))...), 0, 1, 2, 10)
		},
		"without its disk": func(s *statefulSet, others []*kith.Node) {
			delete(s.disks, 3)
			s.awaitHosts(append(others, s.oneCluster(s.start(3, s.at(3, 10)))...), 0, 1, 2, 10)
		},
		"when all move": func(s *statefulSet, others []*kith.Node) {
			closeReplicas(others)
			s.awaitHosts(s.startOn(10, 0, 1, 2), 10, 0, 1, 2)
		},
		"on the same machine": func(s *statefulSet, _ []*kith.Node) {
			if self := s.oneCluster(s.start(3, s.at(3, 2)))[0].Self(); self.ControlEndpoint() != s.addr(2).String()+":7001" {
				s.t.Errorf("it runs as %v", self)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.publishHosts(0, 1, 2)
				nodes := s.oneCluster(s.start(0), s.start(1), s.start(3, s.at(3, 2)))
				nodes[2].Close()
				nodes[2] = s.oneCluster(s.start(2))[0]
				if p, err := nodes[2].Peers().Get("app-3"); err != nil || p.Host() != "0.0.0.1" {
					t.Fatalf("the stopped node is listed as %v, error %v", p, err)
				}
				comeBack(s, nodes)
			})
		})
	}
}

// A node that runs or starts keeps its address.
func TestNewNodesShareMachine(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.startOn(0, 1, 2)
		var ports []uint16
		for _, node := range s.oneCluster(s.start(3, s.at(3, 2), onlyJoins), s.start(4, s.at(4, 9), onlyJoins), s.start(5, s.at(5, 9), onlyJoins)) {
			ports = append(ports, node.Self().Control())
		}
		if slices.Sort(ports[1:]); !slices.Equal(ports, []uint16{7001, 7000, 7001}) {
			t.Errorf("the ports are %v", ports)
		}
	})
}

// A paused node still has its sockets.
func TestNewNodeBesideSilentOne(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.startOn(0, 1, 2)[2].Close()
		defer sim.NoError(s.network.Host(s.addr(2)).ListenPacket(t.Context(), ":7000")).Close()

		if self := s.oneCluster(s.start(3, s.at(3, 2), onlyJoins))[0].Self(); self.Control() != 7001 {
			t.Errorf("the new node runs as %v", self)
		}
	})
}

// A node that was only cut off gets its address back, also if its file states that.
func TestRunningNodeReclaimsAddress(t *testing.T) {
	long.Test(t)
	check := func(t *testing.T, nodes []*kith.Node) {
		time.Sleep(5 * time.Second)
		self := nodes[2].Self()
		sim.Must(t, nodes[0].EditPeers(t.Context(), func(list *peers.Peers) error {
			return list.Update(self.Name, func(p *peers.Peer) { p.IPAddr = "0.0.0.1" })
		}))

		time.Sleep(5 * time.Second)
		if p := sim.NoError(nodes[0].Peers().Get(self.Name)); p.Host() != self.Host() || !nodes[2].Status().Healthy() {
			t.Errorf("it is listed as %v, with the problems %q", p, nodes[2].Status().Problems)
		}
	}

	withStatefulSet(t, func(t *testing.T, s *statefulSet) { check(t, s.startOn(0, 1, 2)) })
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) { check(t, c.Nodes()) })
}

func TestNewMachineAsksObserver(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		s.oneCluster(s.start(7, observeAtSeedPort))
		nodes[2].Close()
		s.publishHosts(7)

		if self := s.oneCluster(s.start(3, s.at(3, 2)))[0].Self(); self.Control() != 7000 {
			t.Errorf("the new node runs as %v", self)
		}
		time.Sleep(20 * time.Second)
		if problems := fmt.Sprint(nodes[0].Status().Problems); !strings.Contains(problems, "a new node has taken its address") {
			t.Errorf("the problems are %s", problems)
		}
	})
}

// placeholderWatch fails the test if its node dials the first placeholder.
type placeholderWatch struct {
	kith.Network
	t *testing.T
}

func (w placeholderWatch) Dial(ctx context.Context, address string) (net.Conn, error) {
	if strings.HasPrefix(address, "0.0.0.1:") {
		w.t.Errorf("a node has dialled %s", address)
	}
	return w.Network.Dial(ctx, address)
}

func TestPlaceholderIsNotDialled(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		watch := func(c *kith.Config) { c.Network = placeholderWatch{c.Network, t} }
		s.publishHosts(0, 1, 2)
		nodes := s.oneCluster(s.start(0, watch), s.start(1, watch), s.start(2))
		nodes[2].Close()
		s.oneCluster(s.start(3, s.at(3, 2), watch), s.start(7, observeAtSeedPort, watch))
		time.Sleep(20 * time.Second)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		nodes[0].Checkup(ctx)
		if _, err := nodes[0].Request(ctx, "app-2", transport.SubjectPing, nil); !errors.Is(err, transport.ErrUnreachable) {
			t.Errorf("a request: %v", err)
		}
	})
}
