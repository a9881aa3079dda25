package api_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// The session of a node that is cut off ends there before the cluster ends it, measured from the last renewal
// that a majority confirmed (S11). That holds for a leader, too.
func TestSessionEndsAtHolderFirst(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		for round := range 5 {
			sim.AwaitReady(t, c)
			holder := sim.AwaitLeader(t, c)
			left := sim.OtherNodes(c, holder)
			if _, err := holder.KV().Set(t.Context(), "mine", nil, kv.Ephemeral()); err != nil {
				t.Fatal(err)
			}
			session := sim.SessionContext(t, holder)
			// Each round cuts the node off at another moment between two renewals.
			time.Sleep(time.Minute + time.Duration(round)*kith.DefaultSessionTTL/25)
			if session.Err() != nil {
				t.Fatalf("the session ended by itself: %v", context.Cause(session))
			}
			cut := time.Now()
			c.Partition([]string{holder.Name()})
			<-session.Done()
			if !errors.Is(context.Cause(session), kith.ErrSessionEnded) {
				t.Errorf("the session ended with %v", context.Cause(session))
			}
			most := kith.DefaultSessionTTL*99/100 - 500*time.Millisecond
			if stopped := time.Since(cut); stopped > most {
				t.Errorf("round %d: the session ended %v after the partition, want %v at most", round, stopped, most)
			}
			if !sim.KeyExists(t, left[0], "mine") {
				t.Errorf("round %d: the cluster ended the session first", round)
			}
			c.Await("the key to be deleted", func() bool { return !sim.KeyExists(t, left[0], "mine") })
			if deleted := time.Since(cut); deleted > 3*kith.DefaultSessionTTL {
				t.Errorf("round %d: the key was deleted only after %v", round, deleted)
			}
			c.Heal()
		}
	})
}

// A node without power, unlike a crashed one, keeps its ephemeral keys until its TTL has passed (S12).
func TestSilentNodeKeepsKeysUntilTTL(t *testing.T) {
	const ttl = kith.DefaultSessionTTL
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		holder := sim.NodeByRole(t, c, "follower")
		sim.SetEphemeral(t, holder, "mine")
		time.Sleep(10 * time.Second)
		deleted := sim.WatchDeletion(t, sim.AwaitLeader(t, c), "mine")
		faultTime := time.Now()
		c.PowerOff(holder.Name())
		if took, ok := deleted(faultTime, 4*ttl); !ok || took < ttl*4/5 || took > ttl*5/4 {
			t.Errorf("key deleted after %v (%v), the TTL is %v", took, ok, ttl)
		}
	})
}

// A node that reaches the leader but not the other follower keeps its session.
func TestSessionWithoutConnectionToFollower(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		lead, holder := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")
		session := sim.SetEphemeral(t, holder, "mine")
		for _, n := range sim.OtherNodes(c, holder) {
			if n != lead {
				c.CutBoth(holder.Name(), n.Name())
			}
		}
		time.Sleep(4 * kith.DefaultSessionTTL)
		if session.Err() != nil || !sim.KeyExists(t, lead, "mine") {
			t.Errorf("the session ended: %v", context.Cause(session))
		}
	})
}

// A node that is paused for longer than its TTL finds its session ended and its ephemeral keys deleted, and gets
// a new session.
func TestPauseLongerThanSession(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				holder := sim.NodeByRole(t, c, role)
				if _, err := holder.KV().Set(t.Context(), "mine", nil, kv.Ephemeral()); err != nil {
					t.Fatal(err)
				}
				session := sim.SessionContext(t, holder)
				observer := sim.OtherNodes(c, holder)[0]
				c.Pause(holder.Name())
				c.Await("the key to be deleted", func() bool { return !sim.KeyExists(t, observer, "mine") })
				sim.MustSet(t, observer, "k", "meanwhile")
				time.Sleep(time.Minute)
				c.Resume(holder.Name())
				<-session.Done()
				if cause := context.Cause(session); !errors.Is(cause, kith.ErrSessionEnded) {
					t.Errorf("the session ended with %v", cause)
				}
				if got := sim.MustGet(t, holder, "k"); got != "meanwhile" {
					t.Errorf("after the pause it reads %q", got)
				}
				if sim.KeyExists(t, holder, "mine") {
					t.Error("the ephemeral key exists after the pause")
				}
				if _, err := holder.KV().Set(t.Context(), "mine", nil, kv.Ephemeral()); err != nil {
					t.Errorf("no new session: %v", err)
				}
				time.Sleep(10 * kith.DefaultSessionTTL)
				if !sim.KeyExists(t, observer, "mine") {
					t.Error("the new session ended")
				}
				sim.CheckCluster(t, c)
			})
		})
	}
}

// A session that ended on its node also ends in the cluster soon after the node is connected again, although a
// new leader gives every session its full TTL.
func TestLostSessionEndsOnReconnect(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(time.Second)
		holder := sim.NodeByRole(t, c, "follower")
		session := sim.SetEphemeral(t, holder, "mine")
		deleted := sim.WatchDeletion(t, sim.OtherNodes(c, holder)[0], "mine")
		var names []string
		for _, n := range c.Nodes() {
			names = append(names, n.Name())
		}
		c.Partition(names[:1], names[1:2], names[2:])
		select {
		case <-session.Done():
		case <-time.After(kith.DefaultSessionTTL):
			t.Fatal("without a leader the session lasts longer than its TTL")
		}
		time.Sleep(time.Second)
		c.Heal()
		healed := time.Now()
		took, ok := deleted(healed, 4*kith.DefaultSessionTTL)
		if !ok || took > 2*time.Second {
			t.Errorf("key deleted %v (%v) after the partition healed: %v", took, ok, context.Cause(session))
		} else {
			t.Logf("key deleted %v after the partition healed", took)
		}
	})
}

// With Config.NoCrashDetection the ephemeral keys of a killed node last until its TTL has passed, or until its
// next start. Those that it writes after that start stay.
func TestEphemeralKeysWithoutCrashDetection(t *testing.T) {
	long.Test(t)
	const ttl = 10 * time.Second
	configure := func(_ string, cfg *kith.Config) { cfg.SessionTTL, cfg.NoCrashDetection = ttl, true }
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN, Configure: configure}, func(t *testing.T, c *kithtest.Cluster) {
				for _, back := range []bool{false, true} {
					sim.AwaitReady(t, c)
					holder := sim.NodeByRole(t, c, role)
					observer := sim.OtherNodes(c, holder)[0]
					for _, key := range []string{"mine", "kept"} {
						sim.SetEphemeral(t, holder, key)
					}
					if took, ok := sim.WatchDeletion(t, observer, "mine")(time.Now(), 3*ttl); ok {
						t.Fatalf("ephemeral key of a running node deleted after %v", took)
					}
					deleted := sim.WatchDeletion(t, observer, "mine")
					killed := time.Now()
					c.Kill(holder.Name())
					// The last renewal was at most a fifth of the TTL before the end.
					least, most := ttl*4/5, ttl*5/4
					if back {
						time.Sleep(2 * time.Second)
						least, most = 2*time.Second, 4*time.Second
						c.Restart(holder.Name())
						sim.SetEphemeral(t, c.Node(holder.Name()), "kept")
					}
					if took, ok := deleted(killed, 2*ttl); !ok || took < least || took > most {
						t.Errorf("restarted %v: deleted after %v (%v), want %v to %v", back, took, ok, least, most)
					}
					if !back {
						c.Restart(holder.Name())
						continue
					}
					time.Sleep(2 * ttl)
					if !sim.KeyExists(t, observer, "kept") {
						t.Error("a key of the new session was deleted with the old one")
					}
				}
			})
		})
	}
}

// Leave deletes the node's ephemeral keys, and returns soon without a majority, too.
func TestEphemeralKeysAfterLeave(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for range 2 {
			holder := sim.AwaitLeader(t, c)
			session := sim.SetEphemeral(t, holder, "mine")
			observer := sim.OtherNodes(c, holder)[0]
			c.Leave(holder.Name())
			left := time.Now()
			if !errors.Is(context.Cause(session), kith.ErrSessionEnded) {
				t.Errorf("the session ended with %v", context.Cause(session))
			}
			if sim.KeyExists(t, observer, "mine") {
				t.Error("the ephemeral key still exists")
			}
			if took := time.Since(left); took > time.Second {
				t.Errorf("a read after Leave took %v", took)
			}
			c.Restart(holder.Name())
			sim.CheckCluster(t, c)
		}
		alpha := c.Node("alpha")
		sim.SetEphemeral(t, alpha, "mine")
		c.Kill("bravo")
		c.Kill("charlie")
		began := time.Now()
		c.Leave("alpha")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("without a majority Leave took %v", took)
		}
	})
}

// With clock rates that are wrong by 1 % in either direction, a session still ends on its node first, and a
// session that is renewed does not end.
func TestClockRateErrors(t *testing.T) {
	long.Costly(t)
	const ttl = 5 * time.Minute // 1 % of it is more than the safety margin
	for name, drift := range map[string]map[string]float64{
		"holder slow": {"alpha": -0.01, "bravo": 0.01, "charlie": 0.01},
		"holder fast": {"alpha": 0.01, "bravo": -0.01, "charlie": -0.01},
	} {
		t.Run(name, func(t *testing.T) {
			opts := kithtest.Options{Conditions: sim.LAN, Drift: drift, Configure: func(_ string, cfg *kith.Config) { cfg.SessionTTL = ttl }}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				if sim.AwaitLeader(t, c).Name() == "alpha" { // losing the leader would extend the session
					c.Leave("alpha")
					c.Restart("alpha")
					sim.AwaitReady(t, c)
				}
				holder, observer := c.Node("alpha"), sim.AwaitLeader(t, c)
				session := sim.SetEphemeral(t, holder, "mine")
				deleted := sim.WatchDeletion(t, observer, "mine")
				if took, ok := deleted(time.Now(), 3*ttl); ok || session.Err() != nil {
					t.Fatalf("lost after %v: %v", took, context.Cause(session))
				}
				cut := time.Now()
				c.Partition([]string{"alpha"})
				var stopped time.Duration
				done := make(chan struct{})
				context.AfterFunc(session, func() { stopped = time.Since(cut); close(done) })
				free, ok := deleted(cut, 2*ttl)
				<-done
				t.Logf("session ended after %v, key deleted after %v", stopped, free)
				if !ok || stopped >= free {
					t.Errorf("session ended after %v, key deleted after %v (%v)", stopped, free, ok)
				}
				c.Heal()
				sim.AwaitReady(t, c)
				if _, err := holder.KV().Set(t.Context(), "mine", nil, kv.Ephemeral()); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Wall clocks that jump by an hour do not end sessions or extend them beyond their TTL. After a jump back the
// crash of a node may go undetected, so that its keys last until the TTL has passed.
func TestWallClockJumps(t *testing.T) {
	long.Test(t)
	const ttl = kith.DefaultSessionTTL
	kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		for round, ahead := range []time.Duration{time.Hour, -time.Hour, 0, time.Hour, -time.Hour, -2 * time.Hour} {
			for _, role := range []string{"follower", "leader"} {
				holder := sim.NodeByRole(t, c, role)
				observer := sim.OtherNodes(c, holder)[0]
				session := sim.SetEphemeral(t, holder, "mine")
				c.SetWallClock(holder.Name(), ahead)
				if took, ok := sim.WatchDeletion(t, observer, "mine")(time.Now(), 2*ttl); ok || session.Err() != nil {
					t.Fatalf("round %d: lost after %v: %v", round, took, context.Cause(session))
				}
				deleted := sim.WatchDeletion(t, observer, "mine")
				killed := time.Now()
				c.Kill(holder.Name())
				if took, ok := deleted(killed, 2*ttl); !ok || took > ttl*5/4 {
					t.Errorf("round %d: %s: key deleted after %v (%v)", round, role, took, ok)
				}
				c.Restart(holder.Name())
				sim.AwaitReady(t, c)
				sim.CheckCluster(t, c)
			}
		}
	})
}
