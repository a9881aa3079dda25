package setup_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// reportsText reports whether a finding of the node has this text.
func reportsText(n *kith.Node, text string) bool {
	return strings.Contains(fmt.Sprint(n.Status().Findings), text)
}

func awaitSwap(c *kithtest.Cluster, name string) {
	c.Await("the old machines may go", func() bool { return reportsText(c.Node(name), "may be switched off") })
}

// The list drops the old half of the machines, and they lose power as soon as the status allows it.
func TestReplaceAllMachines(t *testing.T) {
	long.Costly(t)
	for _, tt := range []struct {
		source string
		zones  string // a letter for each machine, or a dash
	}{
		{"server", "--"},
		{"server", "abcabc"},
		{"file", "----"},
		{"file", "----------"},
	} {
		t.Run(tt.source+" "+tt.zones, func(t *testing.T) {
			names := kithtest.Names(len(tt.zones))
			old, fresh := names[:len(names)/2], names[len(names)/2:]

			var served atomic.Pointer[peers.Peers]
			opts := kithtest.Options{Conditions: sim.LAN, Absent: names, Patience: time.Minute}
			if tt.source == "server" {
				opts = withListServer(t, len(names), served.Load)
			}

			kithtest.Virtual(t, len(names), opts, func(t *testing.T, c *kithtest.Cluster) {
				all := c.Peers().Clone()
				for i, p := range all.Peers {
					p.Zone = strings.Trim(tt.zones[i:i+1], "-")
				}
				served.Store(all)
				for _, name := range names {
					c.Restart(name)
				}
				sim.AwaitReady(t, c)
				n, lost := c.Node(fresh[0]), sim.HoldLocks(t, c)

				if served.Store(sim.Sublist(all, fresh...)); tt.source == "file" {
					sim.Must(t, n.SetPeers(t.Context(), served.Load()))
				}
				if awaitSwap(c, fresh[0]); len(lost()) > 0 {
					t.Errorf("%v have lost their locks", lost())
				}

				for _, name := range old {
					c.PowerOff(name)
				}
				sim.MustSet(t, n, "owner", "new")
				c.Await("only the new machines are left", func() bool {
					return len(n.Status().Consensus.Members) == len(fresh) && len(sim.LocalKeys(t, n, state.RemovalPrefix)) == 0
				})
			})
		})
	}
}

// The swap leaves alpha and bravo one vote of three, and their removal must wait all the same.
func TestSwapLetsNoWrongFileApply(t *testing.T) {
	long.Test(t)
	wrongAtStart := false
	opts := kithtest.Options{Conditions: sim.LAN, Configure: func(_ string, cfg *kith.Config) {
		if wrongAtStart {
			cfg.Peers = sim.Sublist(cfg.Peers, "charlie", "delta")
		}
	}}

	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		right, wrong := c.Peers(), sim.Sublist(c.Peers(), "charlie", "delta")
		alpha, bravo := sim.SessionContext(t, c.Node("alpha")), sim.SessionContext(t, c.Node("bravo"))
		check := func(after string) {
			t.Helper()
			time.Sleep(5 * time.Second)
			if n, err := len(c.Node("charlie").Peers().Peers), cmp.Or(alpha.Err(), bravo.Err()); n != 4 || err != nil {
				t.Fatalf("after %s: %d peers, and the error of the sessions is %v", after, n, err)
			}
		}
		edit := func(name string, list *peers.Peers, what string) {
			t.Helper()
			sim.Must(t, c.Node(name).SetPeers(t.Context(), list))
			check(what)
		}

		edit("delta", wrong, "a wrong file")
		awaitSwap(c, "delta")

		sim.Must(t, sim.AwaitLeader(t, c).TransferLeader(t.Context(), "delta"))
		c.Kill("delta")
		wrongAtStart = true
		sim.StartReady(t, c, "delta")
		check("a restart under a new leader")

		edit("charlie", wrong, "a second wrong file")
		edit("delta", right, "the first correction")
		edit("charlie", right, "the second correction")
		awaitAllHealthy(c)

		edit("charlie", wrong, "the same mistake again")
		edit("charlie", right, "its correction")
		edit("alpha", sim.Sublist(right, "alpha", "bravo"), "a file without the new voters")
	})
}

func TestSwapForOneWrongAnswerCostsNoLock(t *testing.T) {
	long.Test(t)
	withServedNodes(t, 4, func(t *testing.T, c *kithtest.Cluster, serve func(answers)) {
		lost, all, delta := sim.HoldLocks(t, c), c.Peers(), c.Node("delta")
		serve(func(n int64) *peers.Peers {
			if n == 0 {
				return sim.Sublist(all, "delta")
			}
			return all
		})

		c.Await("delta votes", func() bool { return slices.Contains(sim.VoterNames(delta), "delta") })
		c.Await("the announcement ends", func() bool { return len(sim.LocalKeys(t, delta, state.RemovalPrefix)) == 0 })
		if awaitAllHealthy(c); len(lost()) > 0 || len(sim.VoterNames(delta)) != 3 {
			t.Errorf("%v have lost their locks, and %v vote", lost(), sim.VoterNames(delta))
		}
	})
}

// The status asks to keep the old machines, and is right about the majority if they go anyway.
func TestOldMachinesGoTooEarly(t *testing.T) {
	kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN, Patience: time.Minute}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.HangDisk("delta")
		charlie := c.Node("charlie")

		sim.Must(t, charlie.SetPeers(t.Context(), sim.Sublist(c.Peers(), "charlie", "delta")))
		time.Sleep(10 * time.Second)
		sim.AwaitProblem(t, c, charlie, "keep alpha", "running")

		c.PowerOff("alpha")
		c.PowerOff("bravo")
		c.Await("charlie drops them", func() bool { return len(charlie.Peers().Peers) == 2 })
		sim.AwaitProblem(t, c, charlie, "until a majority of the voters is available")
		c.Heal()
	})
}

// A node that has joined beside a server stays, until the server has listed and dropped it.
func TestJoinBesideServer(t *testing.T) {
	long.Test(t)
	withServedNodes(t, 1, func(t *testing.T, c *kithtest.Cluster, serve func(answers)) {
		url := c.Node("alpha").Status().Sync.URL
		t.Setenv("PEERS_SYNC_URL", "")
		joined := sim.NewNewcomer(t, c, 1).Start(t)
		t.Setenv("PEERS_SYNC_URL", url)

		restart := func() {
			c.Kill("alpha")
			sim.StartReady(t, c, "alpha")
		}
		restart()
		held := sim.MustAcquire(t, joined, "job")
		time.Sleep(4 * time.Minute)
		if alpha := c.Node("alpha"); held.Context().Err() != nil || !alpha.Status().Healthy() || !reportsText(alpha, url) {
			t.Fatalf("the lock has ended with %v, and the findings are %v", held.Context().Err(), alpha.Status().Findings)
		}

		serve(always(joined.Peers()))
		c.Await("the report ends", func() bool { return !reportsText(c.Node("alpha"), url) })
		serve(always(c.Peers()))
		awaitSwap(c, "alpha")
		time.Sleep(time.Second)
		restart()
		sim.AwaitProblem(t, c, c.Node("alpha"), "asks to be admitted", url)
	})
}
