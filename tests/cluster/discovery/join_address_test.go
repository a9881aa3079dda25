package discovery_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestAdvertise(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		m := sim.NewNewcomer(t, c, 1)
		c.Network().SetName("pod.test", m.Addr)
		c.Network().SetName("seed.test", c.Addr("alpha"))
		m.Config.Advertise, m.Config.Join = "pod.test:9000", "seed.test:8318"
		m.Start(t).Close()
		sim.AwaitEntries(t, c, 3, "host1 pod.test:9000")

		// The node corrects its entry although its contact is gone.
		m.Addr = sim.NewcomerAddr(2)
		c.Network().SetName("moved.test", m.Addr)
		c.Network().SetName("seed.test", sim.SilentAddr(c, 1))
		m.Config.Advertise = "moved.test"
		node := m.Start(t)
		sim.AwaitEntries(t, c, 3, "host1 moved.test:9000")
		c.Await("no problems", func() bool { return node.Status().Healthy() })
	})
}

func TestAdvertiseContradictsList(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		m := sim.NewNewcomer(t, c, 1)
		m.Config.Join, m.Config.PeersPath, m.Config.Peers = "", "", c.Peers()
		m.Config.Name, m.Config.Advertise = "alpha", "10.0.1.1"
		m.Fails(t, "--advertise", "10.0.1.1", "alpha at 10.0.0.1")
	})
}

// A node learns that members cannot reach its address, although it reaches them.
func TestUnreachableAddressIsReported(t *testing.T) {
	long.Test(t)
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		closed := c.Network().Host(sim.NewcomerAddr(99)).Addr()
		for i, wrong := range []netip.Addr{sim.SilentAddr(c, 1), closed, c.Addr("bravo")} {
			m := sim.NewNewcomer(t, c, i+1).AsObserver()
			m.Config.Advertise, m.Config.JoinPort = wrong.String(), 7318
			if wrong == closed {
				m = sim.NewNewcomer(t, c, i+1)
				m.Config.Advertise = wrong.String()
			}

			node, err := m.TryStart(t.Context(), t)
			if err != nil {
				t.Fatal(err)
			}
			sim.AwaitProblem(t, c, node, "cannot reach this node at "+wrong.String()+":8318", "--advertise")

			faults := node.Checkup(sim.WithTimeout(t, time.Second)).Faults
			if !strings.Contains(strings.Join(faults, "\n"), "cannot reach this node") {
				t.Errorf("the checkup has the faults %q", faults)
			}
			if n := strings.Count(m.Log.String(), "members cannot reach this node"); n != 1 {
				t.Errorf("the log has %d warnings: %s", n, m.Log)
			}
			node.Close()
		}
	})
}

// The state directory says which entry is the node's, whatever its host is called.
func TestNodeIsRecognisedByDirectory(t *testing.T) {
	long.Test(t)
	for _, dir := range []string{"/state", ""} {
		t.Setenv("STATE_DIRECTORY", "/default")
		sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
			m := sim.NewNewcomer(t, c, 1)
			m.Config.Dir = dir
			node := m.Start(t)
			id := node.Status().Consensus.RaftID

			restart := func(entry string) {
				t.Helper()
				node.Close()
				node = m.Start(t)
				sim.AwaitEntries(t, c, 3, entry)
				if now := node.Status().Consensus.RaftID; now != id {
					t.Errorf("%s was member %d and is member %d", entry, id, now)
				}
			}

			m.HostName = "box-1"
			restart("host1 10.0.1.1:8318")

			m.HostName, m.Addr = "box-2", sim.NewcomerAddr(2)
			restart("host1 10.0.1.2:8318")

			m.HostName, m.Config.Join = "box-3", sim.SilentAddr(c, 1).String()+":8318"
			restart("host1 10.0.1.2:8318")

			m.HostName, m.Config.Join, m.Config.Name = "box-4", "alpha:8318", "renamed"
			if dir != "" {
				restart("renamed 10.0.1.2:8318")
			}
		})
	}
}

// A node that its list identifies by host name is found by its directory after that has changed.
func TestListedNodeIsRecognisedByDirectory(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		m := sim.NewNewcomer(t, c, 1)
		c.Network().SetName("delta.test", m.Addr)

		list := c.Peers()
		list.Peers = append(list.Peers, &peers.Peer{PID: 4, Name: "delta", Hostname: "host1", Domain: "delta.test", Port: 7318})
		c.SetPeers(list)

		m.Config.Join, m.Config.PeersPath, m.Config.Peers = "", "", list
		m.Start(t).Close()

		m.HostName = "box-1"
		if name := m.Start(t).Name(); name != "delta" {
			t.Errorf("it runs as %s", name)
		}
	})
}

// A second node without a name does not take the directory of one that was given a name.
func TestNamedDirectoryIsNotTakenOver(t *testing.T) {
	t.Setenv("STATE_DIRECTORY", "/default")
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		m := sim.NewNewcomer(t, c, 1)
		m.Config.Dir, m.Config.Name = "", "first"
		m.Start(t).Close()

		m.Config.Name = ""
		m.Start(t)
		sim.AwaitEntries(t, c, 3, "first 10.0.1.1:8318", "host1 10.0.1.1:8319")
	})
}

// A node advertises what its name resolves to, also if that changes only after its start.
func TestStaleDNSIsCorrected(t *testing.T) {
	long.Costly(t)
	for _, stale := range []time.Duration{time.Second, 30 * time.Second, 130 * time.Second} {
		sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
			m := sim.NewNewcomer(t, c, 1)
			m.Config.Advertise = "pod.test"
			c.Network().SetName("pod.test", m.Addr)
			m.Start(t).Close()
			c.Network().Host(m.Addr).PowerOff()

			m.Addr = sim.NewcomerAddr(2)
			node, err := m.TryStart(t.Context(), t)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(stale)
			c.Network().SetName("pod.test", m.Addr)

			all := append(c.Nodes(), node)
			settled := func() bool {
				return !slices.ContainsFunc(all, func(n *kith.Node) bool {
					seen, _ := membership.View{Members: n.Members()}.Find("host1")
					return seen.Status != membership.StatusAlive || seen.Addr.Addr() != m.Addr || !n.Status().Healthy()
				})
			}

			began := time.Now()
			c.Await("all nodes to know the new address", settled)
			if took := time.Since(began); took > 45*time.Second {
				t.Errorf("stale for %v: it took another %v", stale, took)
			}
			if time.Sleep(30 * time.Second); !settled() {
				t.Errorf("stale for %v: the problems are back: %q", stale, node.Status().Problems)
			}
		})
	}
}
