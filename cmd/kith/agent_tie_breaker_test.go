package main

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
)

func TestTieBreakerFlag(t *testing.T) {
	t.Parallel()
	cli(t, "agent", "--tie-breaker", "--observer").want(t, exitUsage, "needs a vote")

	agent := launch(t, t.TempDir(), "agent", "--json", "--standalone", "--http", "127.0.0.1:0", "--tie-breaker", "--tag", "a=b")
	cli(t, "nodes", "--tags", "--api", agent.ready(t).HTTP).want(t, exitOK, "a=b,tie-breaker=true")
}

// twoSites is a cluster in virtual time, whose node charlie is 50 ms away from alpha and bravo.
type twoSites struct {
	*kithtest.Cluster
	t *testing.T
}

// withTieBreakers runs fn with tie-breakers on the named nodes. A ttl of 0 is the default.
func withTieBreakers(t *testing.T, names []string, ttl time.Duration, fn func(*testing.T, twoSites)) {
	options := kithtest.Options{
		Logger:     slog.New(slog.DiscardHandler),
		Conditions: memnet.Conditions{Delay: time.Millisecond},
		Configure: func(name string, cfg *kith.Config) {
			cfg.SessionTTL = ttl
			if slices.Contains(names, name) {
				_ = markTieBreaker(cfg) // it fails only for observers
			}
		},
	}

	kithtest.Virtual(t, 3, options, func(t *testing.T, c *kithtest.Cluster) {
		far := memnet.Conditions{Delay: 25 * time.Millisecond}
		for _, name := range []string{"alpha", "bravo"} {
			c.Network().SetPath(c.Addr(name), c.Addr("charlie"), far)
			c.Network().SetPath(c.Addr("charlie"), c.Addr(name), far)
		}

		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for _, name := range names {
			node := c.Node(name)
			running.Go(func() { runTieBreaker(ctx, node) })
		}

		time.Sleep(5 * time.Second)
		fn(t, twoSites{c, t})
	})
}

func (c twoSites) status() *kith.ConsensusStatus { return c.Nodes()[0].Status().Consensus }

func (c twoSites) lead(name string) {
	c.t.Helper()
	if err := c.Node(name).TransferLeader(c.t.Context(), name); err != nil {
		c.t.Fatal(err)
	}
}

// write writes through all nodes for some time, and returns the number of elections meanwhile.
func (c twoSites) write(d time.Duration) (elections uint64) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), d+10*time.Second)
	defer cancel()

	before := c.status().Term
	for began := time.Now(); time.Since(began) < d; time.Sleep(time.Second) {
		for _, n := range c.Nodes() {
			if _, err := n.KV().Set(ctx, "k", nil); err != nil {
				c.t.Fatal(err)
			}
		}
	}
	return c.status().Term - before
}

// settlesOn checks that one of the nodes leads soon, after at most one election, and stays the leader.
func (c twoSites) settlesOn(names ...string) {
	c.t.Helper()
	early, late := c.write(20*time.Second), c.write(15*time.Second)
	if leader := c.status().Leader; early > 1 || late > 0 || !slices.Contains(names, leader) {
		c.t.Errorf("%s leads after %d early and %d late elections, want one of %v", leader, early, late, names)
	}
}

func TestTieBreakerChoosesSuccessor(t *testing.T) {
	long.Test(t)
	for _, tc := range []struct{ tieBreakers, leaders []string }{
		{[]string{"charlie"}, []string{"alpha", "bravo"}},
		{[]string{"alpha", "charlie"}, []string{"bravo"}},
		{[]string{"alpha", "bravo", "charlie"}, []string{"charlie"}},
	} {
		withTieBreakers(t, tc.tieBreakers, 0, func(t *testing.T, c twoSites) {
			c.lead("charlie")
			c.settlesOn(tc.leaders...)

			began := time.Now()
			_, err := c.Node("alpha").KV().Set(t.Context(), "k", nil)
			if took := time.Since(began); err != nil || c.status().Leader != "charlie" && took > 20*time.Millisecond {
				t.Errorf("a write beside the leader took %v: %v", took, err)
			}
			for _, n := range c.Nodes() {
				if s := n.Status(); len(s.Findings)+len(s.Notices) > 0 {
					t.Errorf("%s: %v %v", n.Name(), s.Findings, s.Notices)
				}
			}
		})
	}
}

// Any node may fail, and the hand-over does not prolong the takeover of its lock.
func TestTieBreakerSurvivesLoss(t *testing.T) {
	long.Test(t)
	for _, ttl := range []time.Duration{kith.DefaultSessionTTL, 20 * time.Second} {
		for _, leader := range []string{"alpha", "charlie"} {
			for _, victim := range []string{"alpha", "bravo", "charlie"} {
				withTieBreakers(t, []string{"charlie"}, ttl, func(t *testing.T, c twoSites) {
					if _, err := c.Node(victim).Lock("l").Acquire(t.Context()); err != nil {
						t.Fatal(err)
					}
					c.lead(leader)
					c.PowerOff(victim)

					ctx, cancel := context.WithTimeout(t.Context(), ttl+3*time.Second)
					defer cancel()
					if _, err := c.Nodes()[0].Lock("l").Acquire(ctx); err != nil {
						t.Errorf("TTL %v, %s leads, %s fails: %v", ttl, leader, victim, err)
					}
					c.settlesOn("alpha", "bravo")
				})
			}
		}
	}
}

// Consensus gives the tie-breaker the lead for a reason. It keeps the lead until that reason is gone.
func TestTieBreakerLeadsWhileNeeded(t *testing.T) {
	long.Test(t)
	for name, fault := range map[string]func(twoSites){
		"broken link": func(c twoSites) { c.CutBoth("alpha", "bravo") },
		"busy replicas": func(c twoSites) {
			c.SetSchedulingDelay("alpha", 150*time.Millisecond)
			c.SetSchedulingDelay("bravo", 150*time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTieBreakers(t, []string{"charlie"}, 0, func(_ *testing.T, c twoSites) {
				c.lead("alpha")
				fault(c)
				c.settlesOn("charlie")

				c.Heal()
				c.SetSchedulingDelay("alpha", 0)
				c.SetSchedulingDelay("bravo", 0)
				c.settlesOn("alpha", "bravo")
			})
		})
	}
}

func TestTieBreakerPauseGrows(t *testing.T) {
	var pace transferPace
	now := time.Unix(0, 0)

	// check lets some time pass without a possible transfer, and then measures the pause in seconds.
	check := func(before time.Duration, leads bool, want int) {
		t.Helper()
		if now = now.Add(before); pace.due(now, leads, false) {
			t.Fatal("an impossible transfer is due")
		}
		for got := 1; got <= want; got++ {
			if now = now.Add(time.Second); pace.due(now, true, true) != (got == want) {
				t.Fatalf("wrong decision after %d s of a pause of %d s", got, want)
			}
		}
	}

	for _, want := range []int{2, 4, 8, 16, 32, 64, 128, 256, 512, 600, 600} {
		check(5*time.Minute, false, want)
	}
	check(transferMemory, false, 2)
	check(time.Minute, true, 4)
}
