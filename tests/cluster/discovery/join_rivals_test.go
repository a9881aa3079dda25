package discovery_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// newRivals returns empty machines. Each has a list and addresses to join, as digits: "12/34" lists
// the machines 1 and 2, and joins 3 and 4. The first argument is machine 1.
func newRivals(t *testing.T, c *kithtest.Cluster, setups ...string) (machines []*sim.Newcomer) {
	for i, setup := range setups {
		listed, seeds, _ := strings.Cut(setup, "/")
		m := sim.NewNewcomer(t, c, i+1)
		m.Config.Name, m.Config.PeersPath, m.Config.Peers = m.HostName, "", new(peers.Peers)
		for pid, n := range listed {
			entry := &peers.Peer{PID: uint32(pid + 1), Name: "host" + string(n), IPAddr: "10.0.1." + string(n), Port: 7318}
			m.Config.Peers.Peers = append(m.Config.Peers.Peers, entry)
		}

		var addrs []string
		for _, n := range seeds {
			addrs = append(addrs, fmt.Sprintf("10.0.1.%c:8318", n))
		}
		m.Config.Join = strings.Join(addrs, ",")
		machines = append(machines, m)
	}
	return machines
}

func expectOneCluster(t *testing.T, nodes []*kith.Node) {
	t.Helper()
	sim.MustSet(t, nodes[0], "k", "v")
	for _, node := range nodes {
		if got := sim.MustGet(t, node, "k"); got != "v" {
			t.Errorf("%s reads %q", node.Name(), got)
		}
	}
}

// Empty nodes that find each other through Join end in one cluster, whatever their lists are.
func TestRivalsFormOneCluster(t *testing.T) {
	long.Test(t)
	for name, setups := range map[string][]string{
		"same seeds":         {"1/123", "2/123", "3/123"},
		"two seeds":          {"1/23", "2/23", "3/23"},
		"seed without Join":  {"1/3", "2/3", "3/"},
		"ring":               {"1/2", "2/3", "3/1"},
		"chain":              {"1/3", "2/3", "3/12"},
		"two lists":          {"123/5", "123/5", "123/5", "456/2", "456/2", "456/2"},
		"one beside a list":  {"1/3", "234/1", "234/1", "234/1"},
		"learner of a rival": {"12/12", "21/12"},
		"one list":           {"123/123", "123/123", "123/123"},
	} {
		t.Run(name, func(t *testing.T) {
			sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
				expectOneCluster(t, sim.StartTogether(t, newRivals(t, c, setups...)))
			})
		})
	}
}

// The starts may be any time apart, also about as long as a node listens.
func TestRivalsThatStartInTurn(t *testing.T) {
	long.Test(t)
	for seed := range uint64(4) {
		sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
			machines, random := newRivals(t, c, "1/123", "2/123", "3/123"), rand.New(rand.NewPCG(seed, 0))
			started := make(chan *kith.Node)
			for _, m := range machines {
				time.AfterFunc(time.Duration(random.Int64N(int64(3*time.Second))), func() {
					node, err := m.TryStart(t.Context(), t)
					if err != nil {
						t.Error(err)
					}
					started <- node
				})
			}

			if nodes := []*kith.Node{<-started, <-started, <-started}; !t.Failed() {
				expectOneCluster(t, nodes)
			}
		})
	}
}

// A rival that has stopped may have formed the cluster, so the others wait for it and say so.
func TestSilentRivalIsAwaited(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		machines := newRivals(t, c, "134/2", "2/1", "134/2", "134/2")
		first, err := machines[0].TryStart(t.Context(), t)
		if err != nil {
			t.Fatal(err)
		}
		second, err := machines[1].TryStart(t.Context(), t)
		if err != nil {
			t.Fatal(err)
		}

		first.Close()
		time.Sleep(time.Minute)
		if problems := fmt.Sprint(second.Status().Problems); !strings.Contains(problems, "it was about to form a cluster") {
			t.Errorf("its problems are %s", problems)
		}

		expectOneCluster(t, append(sim.StartTogether(t, slices.Delete(machines, 1, 2)), second))
	})
}

// A node that has not found its seed forms a cluster. When the seed turns up, the status and the log
// warn, until it has gone again.
func TestJoinLeadsToAnotherCluster(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		machines := newRivals(t, c, "1/12", "2/")
		node := machines[0].Start(t)
		warns := func() bool {
			time.Sleep(62 * time.Second)
			return slices.ContainsFunc(node.Status().Findings, func(f kithtype.Finding) bool { return f.Code == "join-address" })
		}
		if warns() {
			t.Error("it warns of a seed that is down")
		}

		seed := machines[1].Start(t)
		time.Sleep(time.Minute) // so that it checks twice
		if !warns() || strings.Count(machines[0].Log.String(), "leads to another cluster") != 1 {
			t.Errorf("its findings are %v, and its log is: %s", node.Status().Findings, machines[0].Log)
		}

		if seed.Close(); warns() {
			t.Error("it still warns")
		}
	})
}

// A node without a leader also checks whether it was removed. A silent peer makes that check
// outlast a short checkup, which still has the warning.
func TestShortCheckupNamesAnotherCluster(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		machines := newRivals(t, c, "123/4", "123/", "123/", "4/")
		node := sim.StartTogether(t, machines[:3])[0]
		sim.MustSet(t, node, "k", "v")
		time.Sleep(65 * time.Second) // the node's own checks are now a minute apart
		machines[3].Start(t)

		c.Network().Isolate(machines[1].Addr)
		c.Network().Isolate(machines[2].Addr)
		c.Await("no leader", func() bool { return node.Status().Consensus.Leader == "" })

		warnings := node.Checkup(sim.WithTimeout(t, 500*time.Millisecond)).Warnings
		if !strings.Contains(strings.Join(warnings, "\n"), "names host4") {
			t.Errorf("the checkup has the warnings %q", warnings)
		}
	})
}
