package faults_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// withSlowVoters runs fn with three voters that use TLS, and whose time-outs have adapted to a delay
// of packets and to the time of an fsync.
func withSlowVoters(t *testing.T, delay, sync time.Duration, fn func(t *testing.T, c *kithtest.Cluster)) {
	opts := kithtest.Options{Conditions: memnet.Conditions{Delay: delay}, HostNames: true, Logger: faultsLogger()}
	t.Run(fmt.Sprintf("delay=%v,sync=%v", delay, sync), func(t *testing.T) {
		kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sim.SlowSyncs(c, kithtest.Names(3), sync)
			defer writeInTurns(t, c, nil)()
			time.Sleep(5 * time.Second)
			fn(t, c)
		})
	})
}

// A new connection takes three round trips, which can be more than an election time-out.
func TestResetWithoutDNSCostsNothing(t *testing.T) {
	long.Test(t)
	for _, delay := range []time.Duration{60 * time.Millisecond, 95 * time.Millisecond, sim.FarDelay} {
		withSlowVoters(t, delay, 0, func(t *testing.T, c *kithtest.Cluster) {
			harm := watchHarm(t, c)
			c.SilenceDNS(kithtest.Names(3)...)
			for range 3 {
				c.ResetConnections(sim.AwaitLeader(t, c).Name())
				time.Sleep(5 * time.Second)
			}
			harm.check(t, tolerance{sound: c.Nodes()})
		})
	}
}

// A record of TLS takes more than a second on this link, and yields no byte before its end.
func TestSlowLinkIsNoWrongMTU(t *testing.T) {
	long.Test(t)
	withSlowVoters(t, 100*time.Millisecond, 0, func(t *testing.T, c *kithtest.Cluster) {
		harm, slow := watchHarm(t, c), sim.NodeByRole(t, c, "follower")
		slowLinksTo(c, slow.Name(), 10<<10)
		defer writeOnAllNodes(t, c)()

		time.Sleep(time.Minute)
		harm.check(t, tolerance{sound: sim.OtherNodes(c, slow)})
	})
}

// The third voter finds out late that its large packets are lost too, and is no better leader.
func TestLateReportsMoveNoLeader(t *testing.T) {
	long.Test(t)
	for _, sync := range []time.Duration{370 * time.Millisecond, 480 * time.Millisecond} {
		withSlowVoters(t, 40*time.Millisecond, sync, func(t *testing.T, c *kithtest.Cluster) {
			harm, deaf := watchHarm(t, c), sim.NodeByRole(t, c, "follower")
			for _, n := range c.Nodes() {
				c.DropLargePackets(n.Name(), deaf.Name())
			}
			defer writeOnAllNodes(t, c)()

			time.Sleep(20 * time.Second)
			harm.check(t, tolerance{sound: sim.OtherNodes(c, deaf)})
		})
	}
}

func TestCutLinkOnSlowDisksCostsNoSession(t *testing.T) {
	long.Test(t)
	for phase := range 4 { // of the renewals
		withSlowVoters(t, time.Millisecond, 100*time.Millisecond, func(t *testing.T, c *kithtest.Cluster) {
			harm := watchHarm(t, c)
			time.Sleep(time.Duration(phase) * 250 * time.Millisecond)
			c.CutBoth(sim.AwaitLeader(t, c).Name(), sim.NodeByRole(t, c, "follower").Name())

			time.Sleep(10 * time.Second)
			harm.check(t, tolerance{sound: c.Nodes(), elections: 1})
		})
	}
}

// A hand-over waits for the disk of the successor, while further reports call for it. The first two
// moves must not wait, however long each takes.
func TestSlowHandOverIsOneMove(t *testing.T) {
	long.Costly(t)
	for sync := 300 * time.Millisecond; sync <= 500*time.Millisecond; sync += 25 * time.Millisecond {
		for _, delay := range []time.Duration{time.Millisecond, sim.FarDelay} {
			withSlowVoters(t, delay, sync, func(t *testing.T, c *kithtest.Cluster) {
				defer writeOnAllNodes(t, c)()
				for move := 1; move <= 2; move++ {
					time.Sleep(10 * time.Second)
					harm, leader := watchHarm(t, c), sim.AwaitLeader(t, c)
					others, before := sim.OtherNodes(c, leader), sim.Term(leader)
					c.CutBoth(leader.Name(), others[0].Name())

					time.Sleep(7 * time.Second) // the wait of a third move
					if sim.Term(leader) == before {
						t.Fatalf("move %d has waited", move)
					}

					time.Sleep(recoveryTime)
					if now := sim.AwaitLeader(t, c); now != others[1] {
						t.Errorf("%s leads after move %d, want %s", now.Name(), move, others[1].Name())
					}
					harm.check(t, tolerance{sound: c.Nodes(), elections: 1})
					c.Heal()
				}
			})
		}
	}
}

// An operator keeps asking for a leader that the present one cannot send its entries to.
func TestHopelessTransferDelaysNoRepair(t *testing.T) {
	long.Test(t)
	for phase := range 5 { // of the reports
		withSlowVoters(t, time.Millisecond, 0, func(t *testing.T, c *kithtest.Cluster) {
			leader := sim.AwaitLeader(t, c)
			deaf, third := sim.OtherNodes(c, leader)[0], sim.OtherNodes(c, leader)[1]
			c.DropLargePackets(leader.Name(), deaf.Name())
			sim.NoError(leader.KV().Set(t.Context(), "large", sim.RandomBytes(largeValue)))
			time.Sleep(time.Duration(phase) * 100 * time.Millisecond)

			before := sim.Term(leader)
			err := third.TransferLeader(sim.WithTimeout(t, recoveryTime), deaf.Name())
			if sim.Term(leader) == before {
				t.Errorf("leadership has not moved: %v", err)
			}
		})
	}
}

// Each value delays the heartbeats behind it for longer than the election time-out.
func TestShortTimeoutsSettleOnNarrowLinks(t *testing.T) {
	opts := kithtest.Options{Conditions: sim.LAN, Logger: faultsLogger(), Configure: func(_ string, cfg *kith.Config) {
		cfg.ElectionTimeout = kith.MinElectionTimeout
	}}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		harm := watchHarm(t, c)
		for _, n := range c.Nodes() {
			slowLinksTo(c, n.Name(), narrowLink)
		}

		for range 20 {
			sim.MustSet(t, c.Nodes()[0], "large", string(sim.RandomBytes(narrowLink/4)))
			time.Sleep(time.Second)
		}
		harm.check(t, tolerance{reruns: 2})
	})
}

// The only node of a zone comes and goes, and another voter leads each time.
func TestProbationOutlastsLeaders(t *testing.T) {
	long.Test(t)
	opts := kithtest.Options{Conditions: sim.LAN, Logger: faultsLogger(), Configure: func(name string, cfg *kith.Config) {
		cfg.Zone, cfg.ReplaceAfter = zoneOf(name, sim.SizeWithSpare), 10*time.Second
	}}
	kithtest.Virtual(t, sim.SizeWithSpare, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		steady := c.Node("charlie")
		transfer := func(to string) {
			if err := steady.TransferLeader(sim.WithTimeout(t, time.Minute), to); err != nil {
				t.Fatal(err)
			}
		}
		c.Await("a vote for each zone", func() bool { return slices.Contains(sim.VoterNames(steady), "delta") })
		transfer("charlie")
		time.Sleep(5 * time.Second)

		for round, wantVote := range []bool{true, false, false} {
			c.Partition([]string{"delta"})
			time.Sleep(15 * time.Second)
			transfer("")
			c.Heal()
			time.Sleep(15 * time.Second)

			if got := slices.Contains(sim.VoterNames(steady), "delta"); got != wantVote {
				t.Fatalf("after failure %d, delta votes: %v", round+1, got)
			}
		}
	})
}

// The first append after a gap takes ten seconds. It must not be sent again meanwhile.
func TestCatchUpSendsEntriesOnce(t *testing.T) {
	long.Test(t)
	withSlowVoters(t, time.Millisecond, 0, func(t *testing.T, c *kithtest.Cluster) {
		leader, late := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		c.Partition([]string{late.Name()})
		c.ResetConnections(late.Name())
		for range 10 {
			sim.MustSet(t, leader, "large", string(sim.RandomBytes(narrowLink)))
		}
		time.Sleep(5 * time.Second)

		c.Heal()
		slowLinksTo(c, late.Name(), narrowLink)
		sim.TakesAtMost(t, 15*time.Second, "the follower catches up", func() {
			time.Sleep(5 * time.Second)
			sim.MustSet(t, late, "small", "x")
		})
	})
}

// Finding lost large packets, moving the leader and catching up take about twenty round trips. The first
// two rows are the farthest clusters whose sessions do not stretch further.
func TestFarVoterOutlastsWrongMTU(t *testing.T) {
	long.Test(t)
	const ms = time.Millisecond
	for _, tt := range []struct{ ttl, own, others time.Duration }{
		{kith.DefaultSessionTTL, 58 * ms, 58 * ms},
		{kith.MinSessionTTL, 150 * ms, 150 * ms},
		{kith.DefaultSessionTTL, 150 * ms, ms},
	} {
		t.Run(fmt.Sprint(tt.ttl, tt.own, tt.others), func(t *testing.T) {
			opts := sim.Quietly()
			opts.Conditions, opts.SnapshotBytes = memnet.Conditions{Delay: tt.others, Bandwidth: 1 << 20}, 4<<10
			opts.Configure = func(_ string, c *kith.Config) {
				c.SessionTTL, c.LongestSessionTTL = tt.ttl, kith.DefaultLongestSessionTTL
			}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				leader, far := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
				setPathsOf(c, far, memnet.Conditions{Delay: tt.own, Bandwidth: 1 << 20})
				session := sim.SessionContext(t, far)
				time.Sleep(recoveryTime)

				c.DropLargePackets(leader.Name(), far.Name())
				sim.MustSet(t, leader, "large", string(sim.RandomBytes(256<<10)))
				if time.Sleep(2 * recoveryTime); session.Err() != nil {
					t.Error(context.Cause(session))
				}
				if sim.AwaitLeader(t, c) == leader {
					t.Error("leadership has not moved")
				}
			})
		})
	}
}
