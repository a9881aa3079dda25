package discovery_test

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// joining returns options for a cluster that begins with alpha; the others have no peers list and join at the address that via returns.
func joining(t *testing.T, via func() string) kithtest.Options {
	missing := filepath.Join(t.TempDir(), "peers.json")
	return kithtest.Options{
		Conditions: memnet.Conditions{Delay: time.Millisecond}, Absent: kithtest.Names(5)[1:],
		Configure: func(name string, cfg *kith.Config) {
			if name == "alpha" {
				cfg.Peers.Peers = cfg.Peers.Peers[:1]
				return
			}
			cfg.Peers, cfg.PeersPath, cfg.Join = nil, missing, via()
		},
	}
}

// A cluster grows from one node to three and five by nodes that join, and shrinks to other three, while a client writes.
func TestJoin(t *testing.T) {
	long.Test(t)
	via := "alpha:8318"
	kithtest.Virtual(t, 5, joining(t, func() string { return via }), func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		alpha := c.Node("alpha")
		sim.MustSet(t, alpha, "k", "v")
		sim.WhileServing(t, alpha, func() {
			for _, size := range []int{3, 5} {
				names := kithtest.Names(size)
				for _, name := range names[size-2:] {
					c.Restart(name)
				}
				began := time.Now()
				sim.AwaitVoters(t, c, names...)
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("it took %v until the new nodes voted", took)
				}
				via = "10.0.0.99:8318, 10.0.0.2:8318"
			}
			list := alpha.Peers()
			if len(list.Peers) != 5 || list.Peers[4].Name != "echo" || list.Peers[4].PID != 5 || list.Peers[4].Endpoint(false) != "10.0.0.5:7318" {
				t.Errorf("the list is %v", list.Peers)
			}
			for _, name := range []string{"bravo", "charlie"} {
				if err := c.Node("echo").EditPeers(t.Context(), func(list *peers.Peers) error { return list.Remove(name) }); err != nil {
					t.Fatal(err)
				}
			}
			sim.AwaitVoters(t, c, "alpha", "delta", "echo")
		})
		c.Kill("bravo")
		c.Kill("charlie")

		// The address in Config.Join is gone. The node starts with what it knows.
		c.Kill("delta")
		sim.AwaitReady(t, c)
		c.Restart("delta")
		sim.AwaitVoters(t, c, "alpha", "delta", "echo")
		if got := sim.PeerNames(c.Node("delta").Peers()); !slices.Equal(got, []string{"alpha", "delta", "echo"}) {
			t.Errorf("delta has the list %v", got)
		}

		// A node that was removed joins again, as a new member.
		via = "10.0.0.4:8318"
		c.Restart("bravo")
		c.Await("bravo to be a learner", func() bool { return c.Node("bravo").Status().Consensus.State == "learner" })
		if got := sim.MustGet(t, c.Node("bravo"), "k"); got != "v" {
			t.Errorf("bravo reads %q", got)
		}
		sim.CheckCluster(t, c)
	})
}

// Peers that are gone for longer than Config.ForgetAfter leave the list, unless they vote.
func TestForgetAfter(t *testing.T) {
	long.Test(t)
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(_ string, cfg *kith.Config) { cfg.ForgetAfter = time.Minute }}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.Kill("charlie")
		c.Kill("delta")
		began := time.Now()
		c.Await("delta to leave the list", func() bool {
			return len(c.Node("alpha").Peers().Peers) == 3 && len(c.Node("bravo").Peers().Peers) == 3
		})
		if took := time.Since(began); took < time.Minute || took > 2*time.Minute {
			t.Errorf("it took %v", took)
		}
		if got := sim.PeerNames(c.Node("bravo").Peers()); !slices.Equal(got, []string{"alpha", "bravo", "charlie"}) {
			t.Errorf("the list is %v", got)
		}
	})
}

// What keeps a node from joining is an error of Start that says what to do.
func TestCannotJoin(t *testing.T) {
	for name, tc := range map[string]struct {
		via    string
		change func(*kith.Config)
		is     error
		words  string
	}{
		"nothing there": {via: "10.0.0.3:8318", words: "10.0.0.3:8318"},
		"no port":       {via: "10.0.0.1", words: "HOST:PORT"},
		"unknown host":  {via: "nowhere:8318", words: "nowhere"},
		"wrong key":     {change: func(cfg *kith.Config) { cfg.Key = kith.NewKey() }, words: "cluster key differs"},
		"no key":        {change: func(cfg *kith.Config) { cfg.Key = "" }, is: kith.ErrNoKey, words: "--key-file"},
		"name taken":    {change: func(cfg *kith.Config) { cfg.Name = "alpha" }, is: kith.ErrNameTaken, words: "--name"},
		"PID taken":     {change: func(cfg *kith.Config) { cfg.PID = 1 }, words: "pid"},
		"other cluster": {change: func(cfg *kith.Config) { cfg.Cluster = "other" }, words: `"kith"`},
	} {
		t.Run(name, func(t *testing.T) {
			via := tc.via
			opts := joining(t, func() string { return via })
			configure := opts.Configure
			opts.Configure = func(name string, cfg *kith.Config) {
				configure(name, cfg)
				if name != "alpha" && tc.change != nil {
					tc.change(cfg)
				}
			}
			if via == "" {
				via = "10.0.0.1:8318"
			}
			kithtest.Virtual(t, 5, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				began := time.Now()
				_, err := c.TryStart("bravo")
				if err == nil || tc.is != nil && !errors.Is(err, tc.is) || !strings.Contains(err.Error(), tc.words) {
					t.Errorf("the error is: %v", err)
				}
				if took := time.Since(began); took > 15*time.Second {
					t.Errorf("it took %v", took)
				}
				if got := sim.PeerNames(c.Node("alpha").Peers()); len(got) != 1 {
					t.Errorf("alpha has the list %v", got)
				}
			})
		})
	}
}

// Two nodes join at the same time. The first has the entry of the second as soon as it has a copy of the state, and not after a round trip.
func TestJoinedNodeFollowsAtOnce(t *testing.T) {
	options := joining(t, func() string { return "alpha:8318" })
	options.Conditions.Delay = 50 * time.Millisecond
	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.Restart("bravo")
		c.Restart("charlie")
		for _, name := range []string{"bravo", "charlie"} {
			node := c.Node(name)
			c.Await(name+" to have a copy of the state", func() bool { _, agreed, _ := node.PeersLists(); return agreed != nil })
			time.Sleep(10 * time.Millisecond)
			if _, agreed, _ := node.PeersLists(); !slices.Equal(sim.PeerNames(node.Peers()), sim.PeerNames(agreed)) {
				t.Errorf("%s uses the list %v, and the cluster has agreed on %v", name, sim.PeerNames(node.Peers()), sim.PeerNames(agreed))
			}
		}
	})
}
