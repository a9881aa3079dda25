package observers_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// movingHosts lists the voters by host name, and starts them at new addresses after move.
type movingHosts struct{ networks sync.Map }

func (h *movingHosts) options() kithtest.Options {
	opts := sim.Quietly()
	opts.Configure = func(name string, cfg *kith.Config) {
		if cfg.Peers != nil {
			for _, p := range cfg.Peers.Peers {
				p.IPAddr, p.Hostname = "", p.Name
			}
		}
		if network, ok := h.networks.Load(name); ok {
			cfg.Network = network.(kith.Network)
		}
	}
	return opts
}

// move gives a stopped node another host, and makes its name lead there.
func (h *movingHosts) move(c *kithtest.Cluster, name string) {
	addr := netip.AddrFrom4([4]byte{10, 9, 0, name[0]})
	h.networks.Store(name, c.Network().Host(addr))
	c.Network().SetName(name, addr)
}

// The observer dials each voter's name while the empty node there still listens (S20).
func TestObserverFindsEmptyVotersAtNewAddresses(t *testing.T) {
	long.Costly(t)
	for _, tc := range []struct {
		silent, resolves bool // the former addresses and the names, while the voters are down
		down             time.Duration
	}{
		{true, true, 8500 * time.Millisecond},
		{true, false, 21 * time.Second},
		{false, true, 13 * time.Second},
		{false, false, 20 * time.Second},
	} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			var hosts movingHosts
			sim.WithObservers(t, 1, hosts.options(), func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
				for _, name := range kithtest.Names(3) {
					if tc.silent {
						c.PowerOff(name)
					} else {
						c.Kill(name)
					}
					c.Wipe(name)
					if !tc.resolves {
						c.Network().RemoveName(name)
					}
				}
				time.Sleep(tc.down)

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

				if _, err := c.Node("alpha").KV().Set(sim.WithTimeout(t, 20*time.Second), "k", nil); err == nil {
					t.Error("the empty voters have formed a second cluster")
				}
			})
		})
	}
}

// In a rolling restart each voter returns at a new address, and leads soon after. Its former
// address is silent.
func TestObserverKeepsLockWhileVotersMove(t *testing.T) {
	long.Test(t)
	var hosts movingHosts
	sim.WithObservers(t, 1, hosts.options(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		held := sim.MustAcquire(t, observers[0], "db")

		for _, name := range kithtest.Names(3) {
			c.Leave(name)
			time.Sleep(10 * time.Millisecond) // the ends of its connections arrive
			c.Network().Isolate(c.Addr(name))
			time.Sleep(200 * time.Millisecond)

			hosts.move(c, name)
			moved, ctx := c.Restart(name), sim.WithTimeout(t, time.Minute)
			if err := errors.Join(moved.Ready(ctx), moved.TransferLeader(ctx, name)); err != nil {
				t.Fatal(err)
			}

			time.Sleep(kith.DefaultSessionTTL)
			if err := context.Cause(held.Context()); err != nil {
				t.Fatalf("the observer has lost its lock after %s moved: %v", name, err)
			}
		}
	})
}

// The new starts do not know the observer, and answer its probes as the former ones did.
func TestGossipAfterAllVotersRestart(t *testing.T) {
	long.Test(t)
	for name, hostNames := range map[string]bool{"host names": true, "addresses": false} {
		t.Run(name, func(t *testing.T) {
			opts := kithtest.Options{HostNames: hostNames, Conditions: sim.LAN}
			sim.WithObservers(t, 2, opts, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
				c.AwaitAlive()
				for _, name := range kithtest.Names(3) {
					c.PowerOff(name)
				}
				for _, name := range kithtest.Names(3) {
					c.Restart(name)
				}
				sim.TakesAtMost(t, 10*time.Second, "gossip has all current starts", c.AwaitAlive)
			})
		})
	}
}
