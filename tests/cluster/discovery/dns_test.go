package discovery_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/tests/sim"
	"github.com/kith-go/kith/transport"
)

// outages are the ways in which DNS is down.
var outages = map[string]func(c *kithtest.Cluster){
	"silent":   func(c *kithtest.Cluster) { c.SilenceDNS() },
	"SERVFAIL": func(c *kithtest.Cluster) { c.FailDNS() },
	"NXDOMAIN": func(c *kithtest.Cluster) {
		for name := range c.Network().Names() {
			c.Network().RemoveName(name)
		}
	},
}

// withHostNames runs fn with three voters that are listed by host name, and an observer.
func withHostNames(t *testing.T, fn func(t *testing.T, c *kithtest.Cluster)) {
	opts := kithtest.Options{HostNames: true, Conditions: sim.LAN, SnapshotBytes: 16 << 10, Patience: time.Minute}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.AddObserver("watcher")
		c.AwaitAlive()
		time.Sleep(2 * time.Second)
		fn(t, c)
	})
}

// awaitMessages waits until each node has reached each other one with a request.
func awaitMessages(t *testing.T, c *kithtest.Cluster) {
	t.Helper()
	for _, from := range c.Nodes() {
		for _, to := range c.Nodes() {
			c.Await(fmt.Sprintf("a reply from %s to %s", to.Name(), from.Name()), func() bool {
				_, err := from.Request(sim.WithTimeout(t, time.Second), to.Name(), transport.SubjectPing, nil)
				return err == nil
			})
		}
	}
}

func dnsProblems(n *kith.Node) (all []string) {
	for _, p := range n.Status().Problems {
		if strings.HasPrefix(p, "DNS") {
			all = append(all, p)
		}
	}
	return all
}

func TestDNSDownAndConnectionsReset(t *testing.T) {
	long.Test(t)
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
				lost := sim.HoldLocks(t, c)
				begin(c)
				for _, n := range c.Nodes() {
					c.ResetConnections(n.Name())
				}

				sim.TakesAtMost(t, 2*time.Second, "writes and messages work", func() {
					sim.CheckCluster(t, c)
					awaitMessages(t, c)
				})

				time.Sleep(15 * time.Second)
				for _, n := range c.Nodes() {
					if len(dnsProblems(n)) != 1 {
						t.Errorf("%s has the problems %q", n.Name(), n.Status().Problems)
					}
				}
				if all := lost(); all != nil {
					t.Errorf("locks were lost: %q", all)
				}

				c.Heal()
				for _, n := range c.Nodes() {
					c.Network().SetName(n.Name(), c.Addr(n.Name()))
				}
				time.Sleep(4 * time.Second)
				for _, n := range c.Nodes() {
					if s := n.Status(); !s.Healthy() {
						t.Errorf("with DNS, %s has the problems %q", n.Name(), s.Problems)
					}
				}
			})
		})
	}
}

// The name of a pod vanishes with it. That is no fault of DNS.
func TestUnknownNameOfDeadPeer(t *testing.T) {
	withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
		c.PowerOff("charlie")
		c.Network().RemoveName("charlie")
		for range 30 {
			time.Sleep(time.Second)
			if all := dnsProblems(c.Node("alpha")); all != nil {
				t.Fatalf("alpha reports %q", all)
			}
		}
	})
}

func TestRestartsWhileDNSIsDown(t *testing.T) {
	long.Costly(t)
	for name, begin := range outages {
		t.Run(name, func(t *testing.T) {
			withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
				begin(c)

				// The crash is detected, and the node needs a snapshot at its new address.
				sim.MustAcquire(t, c.Node("charlie"), "lock")
				c.Kill("charlie")
				sim.TakesAtMost(t, time.Second, "the lock passes on", func() { sim.MustAcquire(t, c.Node("alpha"), "lock") })
				for i := range 40 {
					sim.MustSet(t, c.Node("alpha"), fmt.Sprint(i), strings.Repeat("x", 16<<10))
				}

				c.Move("charlie")
				begin(c)
				sim.TakesAtMost(t, 10*time.Second, "charlie is back", func() {
					c.Restart("charlie")
					sim.CheckCluster(t, c)
					awaitMessages(t, c)
				})
				c.AwaitAlive()
				time.Sleep(2 * time.Second) // the addresses are saved

				for _, name := range kithtest.Names(3) {
					c.PowerOff(name)
				}
				for _, name := range kithtest.Names(3) {
					c.Restart(name)
				}
				sim.TakesAtMost(t, 10*time.Second, "all are back", func() {
					sim.CheckCluster(t, c)
					awaitMessages(t, c)
				})
				c.AwaitAlive()
			})
		})
	}
}

// announces reports whether all nodes see the one with this name alive at its address.
func announces(c *kithtest.Cluster, name string) bool {
	for _, n := range c.Nodes() {
		if m := sim.FindMember(n, name); m.Status != membership.StatusAlive || m.Addr.Addr() != c.Addr(name) {
			return false
		}
	}
	return true
}

// All pods are replaced, and each finds only those that have started before it.
func TestAllNodesMoveWithStaleDNS(t *testing.T) {
	long.Test(t)
	withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
		names := kithtest.Names(3)
		for _, name := range names {
			c.Kill(name)
		}
		c.FreezeDNS()
		for _, name := range names {
			c.FreezeDNS(name)
			c.Move(name)
			if addr := c.Restart(name).Status().ControlAddr.Addr(); addr != c.Addr(name) {
				t.Errorf("%s runs at %v and announces %v", name, c.Addr(name), addr)
			}
		}

		sim.TakesAtMost(t, 2*time.Second, "voters write", func() {
			for _, name := range names {
				sim.MustSet(t, c.Node(name), "key", name)
			}
		})
		sim.TakesAtMost(t, 5*time.Second, "the observer and messages work", func() {
			sim.CheckCluster(t, c)
			awaitMessages(t, c)
		})
		for _, name := range names {
			c.Await("gossip has the address of "+name, func() bool { return announces(c, name) })
		}
	})
}

// The names of all pods are stale. That of their service is not.
func TestMovedVotersMeetAtJoinAddress(t *testing.T) {
	opts := kithtest.Options{HostNames: true, Conditions: sim.LAN}
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Join = "service:8318" }
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		cache := c.Network().Names()
		for _, name := range kithtest.Names(3) {
			c.Kill(name)
			c.Move(name)
			cache["service"] = append(cache["service"], c.Addr(name))
		}
		for name, addrs := range cache {
			c.Network().SetName(name, addrs...)
		}

		for _, name := range kithtest.Names(3) {
			c.Restart(name)
		}
		sim.TakesAtMost(t, 5*time.Second, "the cluster works", func() {
			sim.CheckCluster(t, c)
			awaitMessages(t, c)
		})
	})
}

// Nothing answers at the former addresses, and the service has the new ones only after a while.
// A start waits up to three seconds for a member, and must look for one meanwhile.
func TestMovedVotersMeetWhileTheyStart(t *testing.T) {
	opts := kithtest.Options{HostNames: true, Conditions: sim.LAN}
	opts.Configure = func(_ string, cfg *kith.Config) { cfg.Join = "service:8318" }
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(5 * time.Second) // the nodes save each other's addresses

		cache := c.Network().Names()
		var moved []netip.Addr
		for _, name := range kithtest.Names(3) {
			former := c.Addr(name)
			c.Kill(name)
			c.Move(name)
			cache["service"], moved = append(cache["service"], former), append(moved, c.Addr(name))
		}
		for name, addrs := range cache {
			c.Network().SetName(name, addrs...)
		}

		var starts sync.WaitGroup
		for _, name := range kithtest.Names(3) {
			starts.Go(func() { c.Restart(name) })
		}
		time.Sleep(700 * time.Millisecond)
		c.Network().SetName("service", moved...)

		sim.TakesAtMost(t, 2*time.Second, "the starts end", starts.Wait)
		sim.CheckCluster(t, c)
	})
}

// A node without state cannot know that its name leads to its predecessor. Members find that out.
func TestEmptyNodeMovesWithStaleDNS(t *testing.T) {
	withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
		c.FreezeDNS()
		c.Kill("charlie")
		c.Wipe("charlie")
		c.Move("charlie")

		sim.TakesAtMost(t, 20*time.Second, "charlie is back", func() {
			c.Restart("charlie")
			sim.CheckCluster(t, c)
			c.Await("gossip has its address", func() bool { return announces(c, "charlie") })
			awaitMessages(t, c)
		})
	})
}

// The last address of a member goes to an empty node of the same name, key and label. It must not
// hear of the cluster.
func TestRememberedAddressRecruitsNobody(t *testing.T) {
	long.Test(t)
	withHostNames(t, func(t *testing.T, c *kithtest.Cluster) {
		c.Leave("watcher") // observers announce themselves at former addresses on purpose (S20)
		c.Kill("charlie")
		c.Network().RemoveName("charlie")
		time.Sleep(time.Minute) // gossip gives it up

		list := c.Peers()
		for i, p := range list.Peers {
			p.Hostname, p.IPAddr = "", netip.AddrFrom4([4]byte{10, 0, 9, byte(i + 1)}).String()
		}
		list.Peers[2].IPAddr = c.Addr("charlie").String()
		m := sim.NewNewcomer(t, c, 1)
		m.Addr, m.Config.Name, m.Config.Peers, m.Config.Join, m.Config.PeersPath = c.Addr("charlie"), "charlie", list, "", ""
		stranger, err := m.TryStart(t.Context(), t)
		if err != nil {
			t.Fatal(err)
		}

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		if err := stranger.Ready(ctx); err == nil {
			t.Error("the stranger has become a member")
		}
		s := stranger.Status()
		own := c.Node("alpha").Status().Consensus.ClusterID
		if text := fmt.Sprintf("%+v %q", *s.Consensus, s.Problems); strings.Contains(text, own) || s.Alive != 1 {
			t.Errorf("the stranger sees %d nodes, and says: %s", s.Alive, text)
		}
	})
}
