package observers_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// Voters lose their power and return at once, empty and at new addresses. The observer's connections
// to them are silent, and outlast the time for which they listen (S20).
func TestObserverFindsVotersThatReturnAtOnce(t *testing.T) {
	long.Test(t)
	for _, phase := range []time.Duration{0, 400 * time.Millisecond, 800 * time.Millisecond} {
		t.Run(fmt.Sprint(phase), func(t *testing.T) {
			var hosts movingHosts
			sim.WithObservers(t, 1, hosts.options(), func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
				time.Sleep(phase) // of the observer's pings
				for _, name := range kithtest.Names(3) {
					c.PowerOff(name)
					c.Wipe(name)
				}

				var starting sync.WaitGroup
				for _, name := range kithtest.Names(3) {
					hosts.move(c, name)
					starting.Go(func() {
						if _, err := c.TryStart(name); err != nil {
							t.Error(err)
						}
					})
				}
				starting.Wait()

				if _, err := c.Node("alpha").KV().Set(sim.WithTimeout(t, 5*time.Second), "k", nil); err == nil {
					t.Error("the empty voters have formed a second cluster")
				}
			})
		})
	}
}

// The leader loses its power and returns at once, empty, at a new address, and with the list of its
// first day. The next leader still has a connection to the former address (S1).
func TestMembersFindLeaderThatReturnsAtOnce(t *testing.T) {
	long.Test(t)
	for phase := time.Duration(0); phase < time.Second; phase += 200 * time.Millisecond {
		t.Run(fmt.Sprint(phase), func(t *testing.T) {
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
				if err := c.Node("alpha").TransferLeader(t.Context(), "alpha"); err != nil {
					t.Fatal(err)
				}
				if _, err := c.Node("alpha").KV().Set(t.Context(), "k", nil); err != nil {
					t.Fatal(err)
				}

				time.Sleep(phase) // of the announcements
				c.PowerOff("alpha")
				c.Wipe("alpha")
				hosts.move(c, "alpha")

				alpha, err := c.TryStart("alpha") // the former host stays off
				if err != nil {
					t.Fatal(err)
				}
				if _, err := alpha.KV().Get(sim.WithTimeout(t, time.Minute), "k"); err != nil {
					t.Errorf("alpha has not returned to its cluster: %v", err)
				}
			})
		})
	}
}
