package discovery_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memdisk"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// site is one installation of a chart. All sites have the same label, key and names.
type site struct {
	machines map[string]*sim.Newcomer
	nodes    map[string]*kith.Node
}

// newSite returns alpha, bravo and so on at the addresses 10.0.1.n. They do not run.
func newSite(t *testing.T, c *kithtest.Cluster, hosts ...int) *site {
	s := &site{machines: make(map[string]*sim.Newcomer), nodes: make(map[string]*kith.Node)}
	list := &peers.Peers{}
	for i, name := range kithtest.Names(len(hosts)) {
		m := sim.NewNewcomer(t, c, hosts[i])
		m.Config.Name, m.Config.Peers, m.Config.Join, m.Config.PeersPath = name, list, "", ""
		m.Config.Key, m.Config.Insecure = "", true // TLS would be most of the cost
		list.Peers = append(list.Peers, &peers.Peer{PID: uint32(i + 1), Name: name, IPAddr: m.Addr.String(), Port: 7318})
		s.machines[name] = m
	}
	return s
}

// useHostNames replaces the addresses in the list with host names in a domain.
func (s *site) useHostNames(domain string) {
	for name, m := range s.machines {
		entry, _ := m.Config.Peers.Get(name)
		entry.IPAddr, entry.Hostname = "", name+"."+domain
		m.Cluster.Network().SetName(entry.Hostname, m.Addr)
	}
}

// start starts nodes one after the other, and does not wait until they are ready.
func (s *site) start(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		m := s.machines[name]
		m.Cluster.Network().Host(m.Addr).Start()
		node, err := m.TryStart(sim.WithTimeout(t, time.Minute), t)
		if err != nil {
			t.Fatalf("%s at %s: %v", name, m.Addr, err)
		}
		s.nodes[name] = node
	}
}

func (s *site) kill(names ...string) {
	for _, name := range names {
		m := s.machines[name]
		m.Cluster.Network().Host(m.Addr).Kill()
		s.nodes[name].Close()
		delete(s.nodes, name)
	}
}

// form starts all nodes, and sets the key "owner".
func (s *site) form(t *testing.T, owner string) {
	t.Helper()
	s.start(t, kithtest.Names(len(s.machines))...)
	sim.MustSet(t, s.nodes["alpha"], "owner", owner)
	s.check(t, owner)
}

// check checks that the nodes which were started run, and have this owner.
func (s *site) check(t *testing.T, owner string) {
	t.Helper()
	for name, n := range s.nodes {
		if got := sim.MustGet(t, n, "owner"); got != owner {
			t.Errorf("%s of %s has the owner %s", name, owner, got)
		}
	}
}

// checkApart checks that all nodes run, and that gossip shows none of another site as alive.
func (s *site) checkApart(t *testing.T) {
	t.Helper()
	for name, n := range s.nodes {
		if n.Context().Err() != nil {
			t.Fatalf("%s has ended:\n%s", name, s.machines[name].Log)
		}
		for _, m := range n.Members() {
			if own := s.nodes[m.Name]; m.Status.String() == "alive" && (own == nil || own.Status().Incarnation != m.Incarnation) {
				t.Errorf("%s at %s sees %s at %s", name, s.machines[name].Addr, m.Name, m.Addr)
			}
		}
	}
}

// startSiteObserver starts the observer "web" at 10.0.1.9.
func startSiteObserver(t *testing.T, c *kithtest.Cluster, join string) *kith.Node {
	t.Helper()
	m := sim.NewNewcomer(t, c, 9).AsObserver()
	m.Config.Name, m.Config.Join, m.Config.Key, m.Config.Insecure = "web", join, "", true
	return m.Start(t)
}

func withSites(t *testing.T, fn func(*testing.T, *kithtest.Cluster)) {
	opts := sim.Quietly()
	opts.Conditions, opts.Patience = sim.LAN, time.Minute
	kithtest.Virtual(t, 0, opts, fn)
}

// A new node of staging has the name and the address of a lost node of production. It never joins
// production. While that expects it, it waits and says why.
func TestReusedAddress(t *testing.T) {
	long.Costly(t)
	for _, tc := range []struct {
		name   string
		size   int
		reused string
		starts string // a comma is a pause
	}{
		{"last node, starts last", 3, "charlie", "alpha bravo charlie"},
		{"first node, starts first", 3, "alpha", "alpha, charlie bravo"},
		{"learner, starts first", 4, "delta", "delta, alpha bravo charlie"},
		{"learner, staging has formed", 4, "delta", "alpha bravo charlie, delta"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withSites(t, func(t *testing.T, c *kithtest.Cluster) {
				production := newSite(t, c, []int{1, 2, 3, 4}[:tc.size]...)
				production.form(t, "production")
				production.kill(tc.reused)

				hosts := []int{11, 12, 13, 14}[:tc.size]
				hosts[slices.Index(kithtest.Names(4), tc.reused)] -= 10
				staging := newSite(t, c, hosts...)
				for i, names := range strings.Split(tc.starts, ",") {
					time.Sleep(time.Duration(i) * 40 * time.Second)
					staging.start(t, strings.Fields(names)...)
				}

				time.Sleep(10 * time.Second)
				production.kill("bravo") // its name must still be its own
				production.start(t, "bravo")
				bravo := production.nodes["bravo"]
				production.check(t, "production")

				time.Sleep(5 * time.Second)
				production.checkApart(t)
				staging.checkApart(t)

				reused := staging.nodes[tc.reused]
				// If staging has formed, the node may have joined it before production dialled.
				if s := reused.Status().Consensus; s.RaftID == 0 || s.ClusterID != staging.nodes["bravo"].Status().Consensus.ClusterID {
					checkWaits(t, c, reused, bravo.Status().Consensus.ClusterID)
				}

				sim.Must(t, bravo.EditPeers(t.Context(), func(l *peers.Peers) error {
					l.Peers = slices.DeleteFunc(l.Peers, func(p *peers.Peer) bool { return p.Name == tc.reused })
					return nil
				}))
				sim.MustSet(t, reused, "owner", "staging")
				staging.check(t, "staging")
				production.check(t, "production")
			})
		})
	}
}

// checkWaits checks that a node of staging serves nothing, and names both sides and the remedy.
func checkWaits(t *testing.T, c *kithtest.Cluster, n *kith.Node, production string) {
	t.Helper()
	if _, err := n.KV().Set(sim.WithTimeout(t, time.Second), "from", nil); err == nil {
		t.Fatalf("staging's %s serves cluster %s", n.Name(), n.Status().Consensus.ClusterID)
	}

	sim.AwaitProblem(t, c, n, production, "runs at 10.0.1.", "at 10.0.1.1")
	if faults := n.Checkup(t.Context()).Faults; !strings.Contains(fmt.Sprint(faults), "kith peers remove "+n.Name()) {
		t.Errorf("kith doctor reports %q", faults)
	}
}

// No call of production runs on a node of staging that has the address of one of its nodes, not
// even while that node starts.
func TestCallsStayInTheirCluster(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production, staging := newSite(t, c, 1, 2, 3), newSite(t, c, 11, 12, 3)
		for _, s := range []*site{production, staging} {
			for _, m := range s.machines {
				m.Config.Messages.Off = false
			}
		}
		production.form(t, "production")
		production.kill("charlie")

		staging.start(t, "charlie", "alpha", "bravo")
		for range 50 {
			for _, from := range []string{"alpha", "bravo"} {
				if _, err := production.nodes[from].Request(sim.WithTimeout(t, 100*time.Millisecond), "charlie", transport.SubjectPing, nil); err == nil {
					t.Fatalf("production's %s has reached staging's charlie", from)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}

		_, err := staging.nodes["alpha"].Request(sim.WithTimeout(t, time.Minute), "charlie", transport.SubjectPing, nil)
		sim.Must(t, err)
	})
}

// Members of two clusters exchange their addresses, with their disks. Both clusters keep all nodes.
func TestExchangedAddresses(t *testing.T) {
	long.Test(t)
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		sites := map[string]*site{"production": newSite(t, c, 1, 2, 3), "staging": newSite(t, c, 11, 12, 13)}
		for owner, s := range sites {
			s.form(t, owner)
		}

		for _, s := range sites {
			s.kill("charlie")
		}
		sites["production"].move("charlie", sim.NewcomerAddr(13))
		sites["staging"].move("charlie", sim.NewcomerAddr(3))
		for _, s := range sites {
			s.start(t, "charlie")
		}

		time.Sleep(20 * time.Second)
		for owner, s := range sites {
			s.checkApart(t)
			s.check(t, owner)
		}
	})
}

// move gives a stopped node another address, also in its own list.
func (s *site) move(name string, addr netip.Addr) {
	m := s.machines[name]
	m.Addr, m.Config.Peers = addr, m.Config.Peers.Clone()
	entry, _ := m.Config.Peers.Get(name)
	entry.IPAddr = addr.String()
}

// An empty node returns by itself although all other peers of its list have moved, and although the
// members that saw them move have been rebuilt since.
func TestRebuiltNodeWithFormerAddresses(t *testing.T) {
	long.Test(t)
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		s := newSite(t, c, 1, 2, 3)
		s.form(t, "production")
		for i, name := range []string{"alpha", "bravo"} {
			s.kill(name)
			s.move(name, sim.NewcomerAddr(21+i))
			s.start(t, name)
			s.check(t, "production")
		}

		for _, name := range kithtest.Names(3) {
			s.kill(name)
			s.machines[name].Disk = memdisk.New()
			s.start(t, name)
			sim.Must(t, s.nodes[name].Ready(sim.WithTimeout(t, 20*time.Second)))
			s.check(t, "production")
		}
	})
}

// A wiped node of production returns while a node of staging waits at an address of its list.
// Staging has an alpha, too, and no delta.
func TestRebuiltNodeBesideReusedAddress(t *testing.T) {
	long.Test(t)
	for _, name := range []string{"alpha", "delta", "alpha by host name"} {
		t.Run(name, func(t *testing.T) {
			withSites(t, func(t *testing.T, c *kithtest.Cluster) {
				production, staging := newSite(t, c, 1, 2, 3, 4, 5), newSite(t, c, 11, 12, 3)
				wiped, byHostName := strings.CutSuffix(name, " by host name")
				if byHostName {
					production.useHostNames("production")
					staging.useHostNames("staging")
				}

				production.form(t, "production")
				production.kill("charlie")
				staging.start(t, "alpha", "bravo", "charlie")
				time.Sleep(5 * time.Second)

				production.kill(wiped)
				production.machines[wiped].Disk = memdisk.New()
				production.start(t, wiped)
				production.check(t, "production")

				time.Sleep(15 * time.Second)
				production.checkApart(t)
				staging.checkApart(t)
			})
		})
	}
}

// A member restarts, and a node of another cluster has its address to join by now.
func TestJoinAddressIsReused(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production, staging := newSite(t, c, 1, 2, 3), newSite(t, c, 3)
		production.form(t, "production")
		joiner := sim.NewNewcomer(t, c, 4)
		joiner.Config.Join, joiner.Config.Key, joiner.Config.Insecure = "10.0.1.3:8318", "", true
		production.machines["host4"], production.nodes["host4"] = joiner, joiner.Start(t)

		production.kill("charlie", "host4")
		staging.form(t, "staging")
		production.start(t, "host4")

		production.check(t, "production")
		if list := staging.nodes["alpha"].Peers(); len(list.Peers) != 1 {
			t.Errorf("staging's list has %d peers", len(list.Peers))
		}
	})
}

// An observer of production still dials the address of a lost voter, where a cluster with other
// names starts. That does not keep the cluster from forming.
func TestObserverDialsReusedAddress(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production := newSite(t, c, 1, 2, 3)
		production.form(t, "production")
		startSiteObserver(t, c, "10.0.1.1:8318")
		production.kill("charlie")

		newSite(t, c, 3, 12, 13).form(t, "staging")
	})
}

// An observer of staging has the name and the address of one that production has just lost.
func TestObserverAtReusedAddress(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production, staging := newSite(t, c, 1, 2, 3), newSite(t, c, 11, 12, 13, 14)
		production.form(t, "production")
		staging.form(t, "staging")

		lost := startSiteObserver(t, c, "10.0.1.1:8318")
		time.Sleep(2 * time.Second)
		c.Network().Host(sim.NewcomerAddr(9)).Kill()
		lost.Close()
		c.Network().Host(sim.NewcomerAddr(9)).Start()
		staging.nodes["web"] = startSiteObserver(t, c, "10.0.1.11:8318")
		staging.machines["web"] = sim.NewNewcomer(t, c, 9)

		time.Sleep(15 * time.Second)
		production.checkApart(t)
		staging.checkApart(t)
		staging.check(t, "staging")
	})
}

// Voters that are rebuilt at new addresses form no cluster beside an observer that knows them only
// by the name that it joins through.
func TestObserverFindsRebuiltVotersThroughJoin(t *testing.T) {
	long.Test(t)
	for _, down := range []time.Duration{0, 23500 * time.Millisecond} {
		t.Run(fmt.Sprint(down), func(t *testing.T) {
			withSites(t, func(t *testing.T, c *kithtest.Cluster) {
				first := newSite(t, c, 1, 2, 3)
				first.form(t, "first")
				c.Network().SetName("voters", sim.NewcomerAddr(1), sim.NewcomerAddr(2), sim.NewcomerAddr(3))
				startSiteObserver(t, c, "voters:8318")

				for name, m := range first.machines {
					first.kill(name)
					c.Network().Host(m.Addr).PowerOff()
				}
				time.Sleep(down)

				c.Network().SetName("voters", sim.NewcomerAddr(11), sim.NewcomerAddr(12), sim.NewcomerAddr(13))
				second := newSite(t, c, 11, 12, 13)
				second.start(t, "alpha", "bravo", "charlie")
				sim.CheckServesNothing(t, second.nodes["alpha"])
				sim.AwaitProblem(t, c, second.nodes["alpha"], "web: is an observer of cluster")
			})
		})
	}
}

// Staging's alpha has the address of production's charlie. Production does not confuse it with its
// own alpha.
func TestReusedAddressUnderAnotherName(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production := newSite(t, c, 1, 2, 3)
		production.form(t, "production")
		production.kill("charlie")
		newSite(t, c, 3).form(t, "staging")

		time.Sleep(20 * time.Second)
		for name, n := range production.nodes {
			said := fmt.Sprint(n.Status().Problems, production.machines[name].Log)
			if strings.Contains(said, "belong to different clusters") {
				t.Errorf("%s says: %s", name, said)
			}
		}
	})
}

// A wiped node of production dials the reused address before it knows its own cluster.
func TestCallsOfRebuiltNodeStayInItsCluster(t *testing.T) {
	withSites(t, func(t *testing.T, c *kithtest.Cluster) {
		production, staging := newSite(t, c, 1, 2, 3, 4, 5), newSite(t, c, 11, 12, 3)
		for _, s := range []*site{production, staging} {
			for _, m := range s.machines {
				m.Config.Messages.Off = false
			}
		}
		production.form(t, "production")
		production.kill("charlie")
		staging.start(t, "alpha", "bravo", "charlie")
		time.Sleep(5 * time.Second)

		production.kill("alpha")
		production.machines["alpha"].Disk = memdisk.New()
		production.start(t, "alpha")
		production.check(t, "production")

		ping := func(from *site) error {
			_, err := from.nodes["alpha"].Request(sim.WithTimeout(t, 5*time.Second), "charlie", transport.SubjectPing, nil)
			return err
		}
		if ping(production) == nil {
			t.Error("production's alpha has reached staging's charlie")
		}
		if err := ping(staging); err != nil {
			t.Errorf("staging's alpha does not reach its charlie: %v", err)
		}
	})
}
