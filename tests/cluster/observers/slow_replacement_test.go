package observers_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// A voter loses its power and returns at once: empty, at a new address, and with a list that names
// only itself. On the slowest cluster, Raft notices later than the node stops listening (S1).
func TestSlowClusterFindsVoterThatReturnsAtOnce(t *testing.T) {
	long.Costly(t)
	for _, leader := range []string{"alpha", "bravo"} {
		for phase := time.Duration(0); phase < time.Second; phase += 270 * time.Millisecond {
			t.Run(fmt.Sprintf("%s leads/%v", leader, phase), func(t *testing.T) { testSlowReplacement(t, leader, phase) })
		}
	}
}

func testSlowReplacement(t *testing.T, leader string, phase time.Duration) {
	var hosts movingHosts
	opts := hosts.options()
	byName := opts.Configure
	opts.Configure = func(name string, cfg *kith.Config) {
		byName(name, cfg)
		if _, moved := hosts.networks.Load(name); moved {
			cfg.Peers.Peers = cfg.Peers.Peers[:1]
		}
	}

	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		if err := c.Node(leader).TransferLeader(t.Context(), leader); err != nil {
			t.Fatal(err)
		}
		c.Network().SetDefault(memnet.Conditions{Delay: sim.FarDelay})
		sim.SlowSyncs(c, kithtest.Names(3), sim.SlowestSync)
		for range 5 { // the time-outs adapt
			sim.MustSet(t, c.Node(leader), "k", "v")
		}

		time.Sleep(phase) // of the announcements
		c.PowerOff("alpha")
		c.Wipe("alpha")
		hosts.move(c, "alpha")

		alpha, err := c.TryStart("alpha") // the former host stays off
		if err != nil {
			t.Fatal(err)
		}
		if sim.MustGet(t, alpha, "k") != "v" {
			t.Error("alpha has formed a second cluster")
		}
	})
}
