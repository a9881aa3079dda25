package discovery_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/ports"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/membership"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

func TestTags(t *testing.T) {
	kithtest.Virtual(t, 2, kithtest.Options{Configure: func(name string, cfg *kith.Config) {
		cfg.Tags = map[string]string{"zone": name + "-zone"}
	}}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		m := sim.FindMember(c.Node("alpha"), "bravo")
		if m.Tags["zone"] != "bravo-zone" || len(m.Tags) != 1 || m.PID != 2 || m.Version != kith.Version {
			t.Errorf("alpha sees %+v", m)
		}
	})
	tooLarge := map[string]string{"a": strings.Repeat("x", 600)}
	if node, err := kith.Start(t.Context(), kith.Config{Name: "solo", Peers: sim.LoopbackPeers(t, "solo"), Tags: tooLarge}); err == nil {
		node.Close()
		t.Error("tags of 600 bytes were accepted")
	}
}

func TestRoundTripTime(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.Network().SetDefault(memnet.Conditions{Delay: 10 * time.Millisecond})
		c.AwaitAlive()
		c.Await("an estimate near 20 ms", func() bool {
			rtt := sim.FindMember(c.Node("alpha"), "bravo").RTT
			return rtt > 15*time.Millisecond && rtt < 25*time.Millisecond
		})
	})
}

// A slow watcher blocks nothing and receives all changes in order.
func TestSlowWatcher(t *testing.T) {
	kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		var last membership.View
		first := true
		for view, err := range c.Node("alpha").WatchMembers(t.Context()) {
			if err != nil {
				t.Fatal(err)
			}
			last = view
			if !first {
				break
			}
			first = false
			for range 3 { // while this watcher does not read
				c.Kill("bravo")
				c.AwaitSeen("bravo", membership.StatusFailed)
				c.Restart("bravo")
				c.AwaitAlive()
			}
		}
		var kinds []string
		for _, change := range last.Changes {
			if change.Kind == membership.Failed || change.Kind == membership.Returned {
				kinds = append(kinds, change.Kind.String())
			}
		}
		if want := "failed returned failed returned failed returned"; strings.Join(kinds, " ") != want {
			t.Errorf("the slow watcher got %q, want %q", kinds, want)
		}
		if m, _ := last.Find("bravo"); m.Status != membership.StatusAlive {
			t.Errorf("the last view has bravo %v", m.Status)
		}
	})
}

func TestRestartFasterThanGossip(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		alpha := c.Node("alpha")
		before := sim.FindMember(alpha, "bravo").Incarnation
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		seen := make(chan membership.Change, 64)
		done := make(chan struct{})
		go func() {
			defer close(done)
			for view := range alpha.WatchMembers(ctx) {
				for _, change := range view.Changes {
					seen <- change
				}
			}
		}()
		time.Sleep(time.Second) // the next incarnation, taken from the clock, must be higher
		c.PowerOff("bravo")     // unlike a kill, this leaves no evidence
		c.Restart("bravo")
		c.AwaitAlive()
		var kinds []string
		for change := range seen {
			kinds = append(kinds, change.Kind.String())
			if change.Kind == membership.Restarted {
				if change.Previous.Incarnation != before || change.Member.Incarnation <= before {
					t.Errorf("incarnation changed from %v to %v, want from %v to a higher one", change.Previous.Incarnation, change.Member.Incarnation, before)
				}
				break
			}
		}
		cancel()
		<-done
		if slices.Contains(kinds, "failed") {
			t.Errorf("changes: %v; want no failure, since bravo returned at once", kinds)
		}
	})
}

func TestAllNodesRestart(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 5, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		names := kithtest.Names(5)
		for _, name := range names {
			c.Kill(name)
		}
		time.Sleep(time.Hour)
		for _, name := range names {
			c.Restart(name)
		}
		c.AwaitAlive()
	})
}

// A partition heals by itself, even after gossip has forgotten the other side.
func TestLongPartitionHeals(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 2, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.Partition([]string{"alpha"})
		time.Sleep(7 * time.Hour)
		if m := sim.FindMember(c.Node("alpha"), "bravo"); m.Status != 0 {
			t.Fatalf("alpha still remembers bravo as %v: make the partition longer", m.Status)
		}
		c.Heal()
		start := time.Now()
		c.AwaitAlive()
		if took := time.Since(start); took > 30*time.Second { // virtual, hence exact
			t.Errorf("healing took %v, although peers are tried every 15 s", took)
		}
	})
}

// Two nodes that cannot reach each other, but all others, report each other as unreachable and stay alive.
func TestPeerUnreachableFromOneNode(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 5, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.CutBoth("alpha", "bravo")
		c.Await("alpha to report bravo as unreachable", func() bool { return sim.FindMember(c.Node("alpha"), "bravo").Unreachable })
		c.Await("bravo to report alpha as unreachable", func() bool { return sim.FindMember(c.Node("bravo"), "alpha").Unreachable })
		m := sim.FindMember(c.Node("alpha"), "bravo")
		if m.Status != membership.StatusAlive || !strings.Contains(m.Reason, c.Addr("bravo").String()) {
			t.Errorf("alpha sees bravo as %v, reason %q", m.Status, m.Reason)
		}
		if sim.FindMember(c.Node("charlie"), "bravo").Unreachable {
			t.Error("charlie reports bravo, which it reaches, as unreachable")
		}
		if s := c.Node("alpha").Status(); s.Healthy() || s.Unreachable != 1 {
			t.Errorf("alpha's status: %q", s.Problems)
		}
		time.Sleep(3 * time.Minute)
		for _, name := range []string{"alpha", "bravo"} {
			for _, observer := range c.Nodes() {
				if observer.Name() != name && sim.FindMember(observer, name).Status != membership.StatusAlive {
					t.Errorf("%s sees %s as failed although three others reach it", observer.Name(), name)
				}
			}
		}
		c.Heal()
		healed := time.Now()
		c.AwaitAlive()
		if took := time.Since(healed); took > 16*time.Second {
			t.Errorf("healing took %v, although peers are tried every 15 s", took)
		}
	})
}

// A killed node comes back at once with the same name and another address.
func TestNameMovesToAnotherAddress(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 4, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		c.AwaitAlive()
		c.Kill("bravo")
		list := c.Peers()
		list.Update("bravo", func(p *peers.Peer) { p.IPAddr = "10.0.7.7" })
		c.SetPeers(list)
		start := time.Now()
		c.Restart("bravo")
		c.AwaitAlive()
		if m := sim.FindMember(c.Node("delta"), "bravo"); m.Addr.Addr().String() != "10.0.7.7" {
			t.Errorf("delta sees bravo at %v", m.Addr)
		}
		// The old instance must first be declared failed.
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("it took %v until all nodes had the new address", took)
		}
	})
}

func TestDuplicateNameAtStart(t *testing.T) {
	c := kithtest.Start(t, 2, kithtest.Options{})
	c.AwaitAlive()
	first := c.Node("bravo").Status()
	// A second bravo with another address and the same list otherwise.
	list := c.Peers()
	list.Update("bravo", func(p *peers.Peer) { p.Port, p.ControlPort = ports.Reserve(t), ports.Reserve(t)+ports.ControlOffset })
	second, err := kith.Start(t.Context(), kith.Config{Name: "bravo", Peers: list, Key: c.Key(), Dir: t.TempDir()})
	if err == nil {
		second.Close()
		t.Fatal("a second bravo started")
	}
	p, _ := list.Get("bravo")
	taken, ok := errors.AsType[*membership.NameTakenError](err)
	if !ok || !errors.Is(err, kith.ErrNameTaken) || taken.Holder != first.ControlAddr || taken.Addr.Port() != p.ControlPort {
		t.Errorf("got %v; want both addresses, %v and port %d", err, first.ControlAddr, p.ControlPort)
	}
	for _, addr := range []netip.AddrPort{taken.Addr, taken.Holder} {
		if !strings.Contains(err.Error(), addr.String()) {
			t.Errorf("the error does not contain %v: %v", addr, err)
		}
	}
	c.AwaitAlive() // the first one is not disturbed
	if c.Node("bravo").Context().Err() != nil {
		t.Error("the first bravo ended")
	}
}

// Two nodes with one name start on two sides of a partition. When it heals, the later one stops.
func TestDuplicateNameAcrossPartition(t *testing.T) {
	long.Costly(t)
	for seed := range uint64(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			kithtest.Virtual(t, 4, kithtest.Options{Seed: seed}, func(t *testing.T, c *kithtest.Cluster) {
				c.AwaitAlive()
				first := c.Node("delta")
				time.Sleep(time.Second) // the second one must start later
				elsewhere := netip.MustParseAddr("10.0.9.9")
				c.Network().Partition([]netip.Addr{elsewhere, c.Addr("alpha")},
					[]netip.Addr{c.Addr("bravo"), c.Addr("charlie"), c.Addr("delta")})
				c.Await("alpha to see delta as failed", func() bool {
					return sim.FindMember(c.Node("alpha"), "delta").Status == membership.StatusFailed
				})
				list := c.Peers()
				list.Update("delta", func(p *peers.Peer) { p.IPAddr = elsewhere.String() })
				second, err := kith.Start(t.Context(), kith.Config{
					Name: "delta", Peers: list, Key: c.Key(), Dir: t.TempDir(), Network: c.Network().Host(elsewhere)})
				if err != nil {
					t.Fatal(err)
				}
				defer second.Close()
				c.Await("alpha to see the second delta", func() bool {
					m := sim.FindMember(c.Node("alpha"), "delta")
					return m.Status == membership.StatusAlive && m.Addr.Addr() == elsewhere
				})
				c.Heal()
				c.Await("the second delta to stop", func() bool { return second.Context().Err() != nil })
				if cause := context.Cause(second.Context()); !errors.Is(cause, kith.ErrNameTaken) ||
					!strings.Contains(cause.Error(), elsewhere.String()) || !strings.Contains(cause.Error(), c.Addr("delta").String()) {
					t.Errorf("the second delta stopped with %v; want ErrNameTaken and both addresses", cause)
				}
				c.AwaitAlive()
				if first.Context().Err() != nil {
					t.Error("the first delta stopped")
				}
			})
		})
	}
}

// Nodes of another cluster, with another key or without a key are refused, and both sides report the cause.
func TestForeignNodesRefused(t *testing.T) {
	long.Test(t)
	for name, tc := range map[string]struct {
		edit func(cfg *kith.Config)
		want string
	}{
		"cluster": {func(cfg *kith.Config) { cfg.Cluster = "other" }, `belongs to cluster`},
		"key":     {func(cfg *kith.Config) { cfg.Key = kith.NewKey() }, "its cluster key differs from ours"},
		"no key":  {func(cfg *kith.Config) { cfg.Key, cfg.Insecure = "", true }, "uses no cluster key"},
	} {
		t.Run(name, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Configure: func(name string, cfg *kith.Config) {
				if name == "charlie" {
					tc.edit(cfg)
				}
			}}, func(t *testing.T, c *kithtest.Cluster) {
				c.Await("alpha and bravo to see each other", func() bool {
					return sim.FindMember(c.Node("alpha"), "bravo").Status == membership.StatusAlive
				})
				time.Sleep(time.Minute)
				if len(c.Node("alpha").Members()) != 2 || len(c.Node("charlie").Members()) != 1 {
					t.Errorf("nodes of different clusters see each other:\n%s", c.Table())
				}
				s := c.Node("alpha").Status()
				if len(s.Missing) != 1 || !strings.Contains(s.Missing[0].LastError, tc.want) {
					t.Errorf("alpha reports %+v as missing; want charlie and %q", s.Missing, tc.want)
				}
			})
		})
	}
}
