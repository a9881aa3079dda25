package api_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/tests/sim"
)

// Ephemeral keys of a killed node are deleted within milliseconds, since its kernel refuses connections (S12).
// After a leader's crash there is an election first (S15).
func TestCrashDetectedWithinMilliseconds(t *testing.T) {
	long.Costly(t)
	for _, tc := range []struct {
		nodes  int
		holder string
		most   time.Duration
	}{
		{3, "follower", 20 * time.Millisecond},
		{3, "leader", 100 * time.Millisecond},
		{5, "follower", 20 * time.Millisecond},
		{5, "leader", 100 * time.Millisecond},
		{4, "learner", 20 * time.Millisecond},
		{2, "learner", 20 * time.Millisecond},
	} {
		t.Run(fmt.Sprint(tc.holder, " of ", tc.nodes), func(t *testing.T) {
			kithtest.Virtual(t, tc.nodes, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
				for round := range 5 {
					sim.AwaitReady(t, c)
					time.Sleep(time.Second + time.Duration(round)*7*time.Millisecond)
					holder := sim.NodeByRole(t, c, tc.holder)
					sim.SetEphemeral(t, holder, "mine")
					// Each round kills the node at another moment between two renewals.
					time.Sleep(time.Duration(round) * time.Duration(round) * 617 * time.Millisecond)
					deleted := sim.WatchDeletion(t, sim.OtherNodes(c, holder)[0], "mine")
					killed := time.Now()
					c.Kill(holder.Name())
					if took, ok := deleted(killed, time.Minute); !ok || took > tc.most {
						t.Errorf("round %d: key deleted after %v (%v), want %v at most", round, took, ok, tc.most)
					} else {
						t.Logf("round %d: key deleted after %v", round, took)
					}
					c.Restart(holder.Name())
				}
			})
		})
	}
}

// A new leader detects the crash of its predecessor and of another node that died at the same moment (S12, S15).
func TestLeaderAndAnotherNodeKilled(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 5, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		for round := range 5 {
			sim.AwaitReady(t, c)
			time.Sleep(time.Second)
			lead := sim.AwaitLeader(t, c)
			left := sim.OtherNodes(c, lead)
			holder, observer := left[round%4], left[(round+1)%4]
			sim.SetEphemeral(t, holder, "mine")
			sim.SetEphemeral(t, lead, "theirs")
			deleted, theirs := sim.WatchDeletion(t, observer, "mine"), sim.WatchDeletion(t, observer, "theirs")
			killed := time.Now()
			c.Kill(holder.Name())
			c.Kill(lead.Name())
			for _, free := range []func(time.Time, time.Duration) (time.Duration, bool){deleted, theirs} {
				if took, ok := free(killed, time.Minute); !ok || took > 100*time.Millisecond {
					t.Errorf("round %d: key deleted after %v (%v)", round, took, ok)
				} else {
					t.Logf("round %d: key deleted after %v", round, took)
				}
			}
			c.Restart(holder.Name())
			c.Restart(lead.Name())
		}
	})
}

// With Config.RefusalMeansCrash, forged refusals that fewer than the leader and a majority see do not
// end a session (S12). With Config.NoCrashDetection none do.
func TestForgedRefusals(t *testing.T) {
	long.Costly(t)
	const ttl = kith.DefaultSessionTTL
	for name, tc := range map[string]struct {
		leader    bool
		followers int
		ignore    bool
		free      bool
	}{
		"a follower":                          {followers: 1},
		"the leader":                          {leader: true},
		"leader and a follower":               {leader: true, followers: 1},
		"all but the leader":                  {followers: 3},
		"a majority":                          {leader: true, followers: 2, free: true},
		"a majority, without crash detection": {leader: true, followers: 2, ignore: true},
	} {
		t.Run(name, func(t *testing.T) {
			opts, networks := sim.RefusingNetworks(func(cfg *kith.Config) { cfg.NoCrashDetection, cfg.RefusalMeansCrash = tc.ignore, !tc.ignore })
			kithtest.Virtual(t, 5, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				time.Sleep(time.Second)
				lead, holder := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
				session := sim.SetEphemeral(t, holder, "mine")
				time.Sleep(3 * ttl)
				deleted := sim.WatchDeletion(t, lead, "mine")
				address := holder.Self().ControlEndpoint()
				faultTime := time.Now()
				var deceived []string
				for _, n := range c.Nodes() {
					follower := n != lead && n != holder && len(deceived) < tc.followers
					if follower {
						deceived = append(deceived, n.Name())
					}
					if follower || n == lead && tc.leader {
						networks(n.Name()).Refuse(address, syscall.ECONNREFUSED)
					}
				}
				took, ok := deleted(faultTime, 4*ttl)
				switch {
				case tc.free && (!ok || took > 100*time.Millisecond):
					t.Errorf("key deleted after %v (%v), want at once", took, ok)
				case !tc.free && ok && took < ttl*4/5:
					t.Errorf("key deleted after %v although too few nodes saw refusals", took)
				case !tc.free && !tc.leader && (ok || session.Err() != nil):
					t.Errorf("key deleted after %v (%v) although the holder reaches the leader", took, context.Cause(session))
				}
			})
		})
	}
}

// When a node that was reported as crashed turns out to be alive, the cluster records that refusals are forged, and
// ignores them until TrustRefusals.
func TestForgedRefusalsAreRecorded(t *testing.T) {
	const ttl = kith.DefaultSessionTTL
	opts, networks := sim.RefusingNetworks(sim.TrustRefusals)
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(time.Second)
		lead, holder := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		address := holder.Self().ControlEndpoint()
		recorded := func(want bool) {
			t.Helper()
			for _, n := range c.Nodes() {
				for begun := time.Now(); n.Status().Consensus.RefusalsForged != want; time.Sleep(50 * time.Millisecond) {
					if time.Since(begun) > 5*time.Second {
						t.Fatalf("%s: RefusalsForged is %v", n.Name(), !want)
					}
				}
			}
		}
		// fault makes the other nodes see refusals until the key is deleted, and returns how long that took.
		fault := func() time.Duration {
			t.Helper()
			sim.SetEphemeral(t, holder, "mine")
			time.Sleep(time.Second)
			deleted := sim.WatchDeletion(t, lead, "mine")
			faultTime := time.Now()
			for _, n := range sim.OtherNodes(c, holder) {
				networks(n.Name()).Refuse(address, syscall.ECONNREFUSED)
			}
			took, ok := deleted(faultTime, 4*ttl)
			if !ok {
				t.Fatal("the key was not deleted")
			}
			for _, n := range sim.OtherNodes(c, holder) {
				networks(n.Name()).Accept(address)
			}
			return took
		}
		if took := fault(); took > 100*time.Millisecond {
			t.Fatalf("key deleted after %v, want at once", took)
		}
		recorded(true)
		if took := fault(); took < ttl*4/5 {
			t.Errorf("key deleted after %v although refusals are recorded as forged", took)
		}
		if err := lead.TrustRefusals(t.Context()); err != nil {
			t.Fatal(err)
		}
		recorded(false)
		if took := fault(); took > 100*time.Millisecond {
			t.Errorf("key deleted after %v although refusals are trusted again", took)
		}
		recorded(true)
	})
}
