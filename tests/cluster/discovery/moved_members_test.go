package discovery_test

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/node/host"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// The replicas of these tests are listed by IP address. A host is the argument of statefulSet.addr.

// at runs replica i on a host.
func (s *statefulSet) at(i, hostNumber int) func(*kith.Config) {
	return func(c *kith.Config) {
		c.Network = s.network.Host(s.addr(hostNumber))
		c.Simulation = kith.NewSimulation(host.Simulate(s.disks[i].Mount(), s.addr(hostNumber)))
	}
}

// behindNAT gives the machine of replica i an address that no other node reaches.
func (s *statefulSet) behindNAT(i int) func(*kith.Config) {
	return func(c *kith.Config) {
		private := netip.AddrFrom4([4]byte{192, 168, 0, byte(i + 1)})
		c.Simulation = kith.NewSimulation(host.Simulate(s.disks[i].Mount(), private))
	}
}

// publishHosts makes Join lead to these hosts.
func (s *statefulSet) publishHosts(hosts ...int) {
	var all []netip.Addr
	for _, h := range hosts {
		all = append(all, s.addr(h))
	}
	s.network.SetName("app", all...)
}

// startOn starts replica i on hosts[i], and waits until all are ready.
func (s *statefulSet) startOn(hosts ...int) []*kith.Node {
	s.t.Helper()
	s.publishHosts(hosts...)
	var replicas []startingReplica
	for i, h := range hosts {
		replicas = append(replicas, s.start(i, s.at(i, h)))
	}
	return s.oneCluster(replicas...)
}

// awaitHosts waits until all nodes are healthy, and list nodes[i] at hosts[i] with the port of the seeds.
func (s *statefulSet) awaitHosts(nodes []*kith.Node, hosts ...int) {
	s.t.Helper()
	check := func() error {
		for _, node := range nodes {
			for i, other := range nodes {
				p, err := node.Peers().Get(other.Name())
				if want := s.addr(hosts[i]).String() + ":7000"; err != nil || p.ControlEndpoint() != want || other.Self().ControlEndpoint() != want {
					return fmt.Errorf("%s lists %v, which runs as %v; want %s", node.Name(), p, other.Self(), want)
				}
			}
			if status := node.Status(); !status.Healthy() {
				return fmt.Errorf("%s: %q", node.Name(), status.Problems)
			}
		}
		return nil
	}

	for end := time.Now().Add(time.Minute); check() != nil && time.Now().Before(end); {
		time.Sleep(250 * time.Millisecond)
	}
	sim.Must(s.t, check())
}

func closeReplicas(nodes []*kith.Node) {
	for _, node := range nodes {
		node.Close()
	}
}

func TestMembersMove(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct {
		name    string
		hosts   []int
		lead    time.Duration // of the first replica
		wiped   int           // replicas, from the first
		setting string
	}{
		{name: "all", hosts: []int{10, 11, 12}},
		{name: "the only one", hosts: []int{10}},
		{name: "the first to start", hosts: []int{10, 1, 2}, lead: 8 * time.Second},
		{name: "swap", hosts: []int{1, 0, 2}},
		{name: "ring", hosts: []int{1, 2, 0}, lead: 8 * time.Second},
		{name: "chain", hosts: []int{1, 2, 10}},
		{name: "swap of empty nodes", hosts: []int{1, 0, 2, 3, 4}, wiped: 2},
		{name: "ring with Advertise", hosts: []int{1, 2, 0}, setting: "Advertise"},
		{name: "all with Bind", hosts: []int{10, 11, 12}, setting: "Bind"},
		{name: "all with state of 0.8.0", hosts: []int{10, 11, 12}, setting: "no hints"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.config.Expect = len(tc.hosts)
				nodes := s.startOn([]int{0, 1, 2, 3, 4}[:len(tc.hosts)]...)
				cluster := nodes[0].Status().Consensus.ClusterID
				closeReplicas(nodes)

				for i := range tc.hosts {
					s.network.Host(s.addr(i)).PowerOff()
				}
				s.publishHosts(tc.hosts...)

				var replicas []startingReplica
				for i, h := range tc.hosts {
					if i < tc.wiped {
						delete(s.disks, i)
					}
					s.network.Host(s.addr(h)).PowerOn()
					s.network.Host(s.addr(h)).Start()
					replicas = append(replicas, s.start(i, s.at(i, h), func(c *kith.Config) {
						switch tc.setting {
						case "Advertise":
							c.Advertise = s.addr(h).String()
						case "Bind":
							c.Bind = s.addr(h).String()
						case "no hints":
							sim.Must(t, s.disks[i].Mount().Remove("/state/addresses.json"))
						}
					}))
					if i == 0 {
						time.Sleep(tc.lead)
					}
				}

				nodes = s.oneCluster(replicas...)
				s.awaitHosts(nodes, tc.hosts...)
				if now := nodes[0].Status().Consensus.ClusterID; now != cluster {
					t.Errorf("cluster %s has become %s", cluster, now)
				}
			})
		})
	}
}

// No member can dial the only voter back: the other one is empty, and waits for the voter's former address.
func TestOnlyVoterMakesRoom(t *testing.T) {
	long.Test(t)
	for name, voterHost := range map[string]int{"swap": 1, "chain": 10} {
		t.Run(name, func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.config.Expect = 2
				closeReplicas(s.startOn(0, 1))
				delete(s.disks, 1)
				s.awaitHosts(s.startOn(voterHost, 0), voterHost, 0)
			})
		})
	}
}

func TestOnlyVoterMakesRoomForNewName(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		s.config.Expect = 2
		closeReplicas(s.startOn(0, 1))
		s.publishHosts(10, 0)

		nodes := s.oneCluster(s.start(0, s.at(0, 10)), s.start(2, s.at(2, 0)))
		sim.Must(t, nodes[0].EditPeers(t.Context(), func(list *peers.Peers) error { return list.Remove("app-1") }))
		s.awaitHosts(nodes, 10, 0)
	})
}

func TestObserverFollowsMovedMembers(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		observer := s.oneCluster(s.start(7, observeAtSeedPort))[0]
		closeReplicas(nodes)

		s.awaitHosts(s.startOn(10, 11, 12), 10, 11, 12)
		sim.Must(t, observer.Ready(sim.WithTimeout(t, 30*time.Second)))
	})
}

// A member works at the address of one that is down, and is listed there when that has moved.
func TestMemberAtAddressOfStoppedOne(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		closeReplicas(s.startOn(0, 1, 2))
		nodes := s.startOn(10, 2)
		if time.Sleep(30 * time.Second); !strings.Contains(s.logged(), "`kith peers remove app-2`") {
			t.Error("the log has no advice")
		}
		s.awaitHosts(append(nodes, s.oneCluster(s.start(2, s.at(2, 1)))...), 10, 2, 1)
	})
}

// A machine behind NAT never has its listed address. Its entry changes only with its public address.
func TestMembersBehindNAT(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		for _, first := range []int{0, 0, 10} {
			s.publishHosts(first, 1, 2)
			nodes := s.oneCluster(s.start(0, s.at(0, first), s.behindNAT(0)), s.start(1, s.behindNAT(1)), s.start(2, s.behindNAT(2)))
			time.Sleep(5 * time.Second)
			s.awaitHosts(nodes, first, 1, 2)
			closeReplicas(nodes)

			if first == 0 && strings.Contains(s.logged(), "advertises another address") {
				t.Fatal("a node has left an address that works")
			}
		}
	})
}

// A clone gets neither the entry nor the locks of a member that runs, with or without a leader.
func TestCloneBesideLiveHolder(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		held, err := nodes[2].Lock("lock").Acquire(t.Context())
		sim.Must(t, err)

		startClone := func(name, join string) error {
			s.disks[9] = s.disks[2].Clone()
			_, err := s.start(9, func(c *kith.Config) { c.Name, c.Join = name, join })()
			time.Sleep(3 * time.Second)
			return err
		}
		for _, join := range []string{"10.0.0.1:7000", "10.0.0.3:7000", "10.0.0.99:7000"} {
			if err := startClone("app-2", join); !errors.Is(err, kith.ErrNameTaken) || !strings.Contains(err.Error(), "was copied") {
				t.Fatalf("through %s: %v", join, err)
			}
		}
		if err := startClone("renamed", "10.0.0.1:7000"); err == nil || !strings.Contains(err.Error(), "app-2 still runs") {
			t.Fatalf("with another name: %v", err)
		}
		s.awaitHosts(nodes, 0, 1, 2)
		sim.Must(t, held.Context().Err())

		closeReplicas(nodes[:2])
		if err := startClone("app-2", "app:7000"); !errors.Is(err, kith.ErrNameTaken) {
			t.Fatalf("without a leader: %v", err)
		}
		sim.Must(t, nodes[2].Context().Err())
	})
}

// Another cluster with the same names, label and key has the former addresses, and Join still has them too.
func TestMembersMoveBesideAnotherCluster(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		closeReplicas(s.startOn(0, 1, 2))
		disks := s.disks
		s.disks = make(map[int]*memdisk.Disk)
		others := s.startOn(0, 1, 2)

		s.disks, s.config.Join = disks, "moved:7000,app:7000"
		s.network.SetName("moved", s.addr(10), s.addr(11), s.addr(12))
		moved := s.oneCluster(s.start(0, s.at(0, 10)), s.start(1, s.at(1, 11)), s.start(2, s.at(2, 12)))

		s.awaitHosts(moved, 10, 11, 12)
		s.awaitHosts(others, 0, 1, 2)
		if moved[0].Status().Consensus.ClusterID == others[0].Status().Consensus.ClusterID {
			t.Error("the clusters have merged")
		}
	})
}

// A removal can be in the logs when all nodes stop, and take effect after their next start.
func TestRetiredInLastRun(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		for delay := 3 * time.Millisecond; delay <= 7*time.Millisecond; delay += 2 * time.Millisecond {
			_ = nodes[2].EditPeers(sim.WithTimeout(t, delay), func(list *peers.Peers) error { return list.Remove("app-2") })
			closeReplicas(nodes)

			for i, await := range []startingReplica{s.start(0), s.start(1), s.start(2)} {
				nodes[i], _ = await() // Ready fails while a node returns as a new member
			}
			time.Sleep(3 * time.Second)
			s.awaitHosts(nodes, 0, 1, 2)
		}
	})
}

// A copy of a stopped member must not take its place. It has no list, so only its seeds tell it from
// a member that has moved.
func TestCopyWithOtherSeeds(t *testing.T) {
	long.Test(t)
	for _, hostNames := range []bool{false, true} {
		withStatefulSet(t, func(t *testing.T, s *statefulSet) {
			if s.publish(3); hostNames {
				s.configure = advertiseOwnName
			}
			nodes := s.startOn(0, 1, 2)
			time.Sleep(3 * time.Second) // the nodes save their addresses
			nodes[2].Close()
			s.network.SetName("staging", s.addr(7), s.addr(8), s.addr(9))
			s.network.SetName("app-2.staging", s.addr(9))
			s.disks[9] = s.disks[2].Clone()

			for start := range 2 {
				clone, err := s.start(9, func(c *kith.Config) {
					if c.Name, c.Join = "app-2", "staging:7000"; hostNames {
						c.Advertise = "app-2.staging"
					}
				})()
				if clone == nil || err == nil {
					t.Fatalf("host names: %t, start %d: the copy must run and not be ready, got error %v", hostNames, start, err)
				}
				for _, m := range append(nodes[0].Members(), nodes[1].Members()...) {
					if m.Addr.Addr() == s.addr(9) {
						t.Errorf("host names: %t, start %d: the original cluster has met the copy", hostNames, start)
					}
				}
				clone.Close()
			}

			s.oneCluster(s.start(2))
		})
	}
}

// Members that have moved find each other at their new seeds, although none can join when it starts.
func TestMembersMoveToOtherSeeds(t *testing.T) {
	long.Test(t)
	for _, hosts := range [][]int{{10, 11, 12}, {10, 11, 2}, {10, 1, 2}, {1, 2, 0}, {10, 11}, {10}} {
		t.Run(fmt.Sprint(hosts), func(t *testing.T) {
			withStatefulSet(t, func(t *testing.T, s *statefulSet) {
				s.config.Expect = len(hosts)
				closeReplicas(s.startOn([]int{0, 1, 2}[:len(hosts)]...))

				var addrs []netip.Addr
				for _, h := range hosts {
					addrs = append(addrs, s.addr(h))
				}
				s.network.SetName("moved", addrs...)
				s.config.Join = "moved:7000"
				s.awaitHosts(s.startOn(hosts...), hosts...)
			})
		})
	}
}

// A member that has moved and kept its seeds does not depend on them.
func TestMemberMovesWithStaleSeeds(t *testing.T) {
	long.Test(t)
	withStatefulSet(t, func(t *testing.T, s *statefulSet) {
		nodes := s.startOn(0, 1, 2)
		nodes[2].Close()
		s.publishHosts(20)
		nodes[2] = s.oneCluster(s.start(2, s.at(2, 10)))[0]
		s.awaitHosts(nodes, 0, 1, 10)
	})
}
