package discovery_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// One member that answers is enough, wherever it is among the contacts or the records of a name.
func TestJoinWithSilentContacts(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		var records []netip.Addr
		var silent string
		for i := range 40 {
			records = append(records, sim.SilentAddr(c, i+1))
			silent += fmt.Sprintf("%s:8318,", records[i])
		}
		c.Network().SetName("all.test", append(records, c.Addr("alpha"))...)

		for i, join := range []string{silent + "alpha:8318", "all.test:8318", "missing.test:8318,no-port,10.0.0.1:1,alpha:8318"} {
			for _, m := range []*sim.Newcomer{sim.NewNewcomer(t, c, i+1), sim.NewNewcomer(t, c, i+11).AsObserver()} {
				m.Config.Join = join
				began := time.Now()
				if _, err := m.TryStart(t.Context(), t); err != nil || time.Since(began) > 3*time.Second {
					t.Fatalf("%s after %v: %v", m.HostName, time.Since(began), err)
				}
			}
		}
	})
}

// A node that has a list which is outdated, and no state, finds its cluster at any record of a name.
func TestListedNodeLooksAtAllRecords(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		sim.MustSet(t, c.Node("alpha"), "k", "v")
		records := []netip.Addr{sim.SilentAddr(c, 1), sim.SilentAddr(c, 2), sim.SilentAddr(c, 3), c.Addr("alpha")}
		c.Network().SetName("all.test", records...)

		m := sim.NewNewcomer(t, c, 1)
		m.Config.Join, m.Config.PeersPath = "all.test:8318", ""
		m.Config.Peers = &peers.Peers{Peers: []*peers.Peer{{PID: 9, Name: "delta", IPAddr: "10.0.1.1", Port: 7318}}}
		if got := sim.MustGet(t, m.Start(t), "k"); got != "v" {
			t.Errorf("it reads %q", got)
		}
	})
}

// A member that asks for patience gets more than ten seconds, and the node says why it waits.
func TestJoinWhileClusterIsBusy(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		c.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
		time.AfterFunc(30*time.Second, c.Heal)

		m := sim.NewNewcomer(t, c, 1)
		m.Start(t)
		if !strings.Contains(m.Log.String(), "cannot join yet") {
			t.Errorf("the log is: %s", m.Log)
		}
	})
}

func TestCorrectJoinLogsNoWarning(t *testing.T) {
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		machines := []*sim.Newcomer{sim.NewNewcomer(t, c, 1), sim.NewNewcomer(t, c, 2).AsObserver()}
		nodes := sim.StartTogether(t, machines)
		time.Sleep(20 * time.Second)

		for i, m := range machines {
			if problems := nodes[i].Status().Problems; m.Log.String() != "" || len(problems) > 0 {
				t.Errorf("%s has the problems %q and the log: %s", m.HostName, problems, m.Log)
			}
		}
	})
}

// Learners and observers add a node to the list, and let an observer in.
func TestJoinThroughNodesThatDoNotVote(t *testing.T) {
	long.Test(t)
	sim.WithVoters(t, 4, func(t *testing.T, c *kithtest.Cluster) {
		observer := sim.NewNewcomer(t, c, 9).AsObserver().Start(t)

		for i, contact := range []*kith.Node{sim.NodeByRole(t, c, "learner"), observer} {
			for _, m := range []*sim.Newcomer{sim.NewNewcomer(t, c, i+1), sim.NewNewcomer(t, c, i+11).AsObserver()} {
				m.Config.Join = contact.Status().ControlAddr.String()
				m.Start(t)
			}
		}
		sim.AwaitEntries(t, c, 4, "host1 10.0.1.1:8318", "host2 10.0.1.2:8318")
	})
}

// Nodes that join at once, through all voters, are added in a few writes.
func TestManyJoinAtOnce(t *testing.T) {
	long.Costly(t)
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		revision := func() (r uint64) {
			if err := c.Node("alpha").Sys().View(func(m *state.Machine) { r = m.Cluster().GetPeersRevision() }); err != nil {
				t.Fatal(err)
			}
			return r
		}

		var machines []*sim.Newcomer
		for i := range 50 {
			m := sim.NewNewcomer(t, c, i+1)
			m.Config.Join = fmt.Sprintf("10.0.0.%d:8318", i%3+1)
			machines = append(machines, m)
		}

		before := revision()
		sim.StartTogether(t, machines)
		if list := c.Node("alpha").Peers(); len(list.Peers) != 53 || list.Validate() != nil {
			t.Errorf("the list has %d peers: %v", len(list.Peers), list.Validate())
		}
		if writes := revision() - before; writes > 9 {
			t.Errorf("the list was written %d times", writes)
		}
	})
}

// A request that the list cannot take does not fail the others of its batch.
func TestInvalidJoinInBatch(t *testing.T) {
	sim.WithVoters(t, 1, func(t *testing.T, c *kithtest.Cluster) {
		machines := []*sim.Newcomer{sim.NewNewcomer(t, c, 1), sim.NewNewcomer(t, c, 2), sim.NewNewcomer(t, c, 3)}
		invalid := sim.NewNewcomer(t, c, 4)
		invalid.Config.PID = 1

		done := make(chan struct{})
		go func() {
			defer close(done)
			invalid.Fails(t, `also the pid of "alpha"`)
		}()
		sim.StartTogether(t, machines)
		<-done
	})
}
