package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

var holderRoles = []string{"follower", "leader", "observer"}

// networkFaults end the connections of a live node, and refuse new ones.
var networkFaults = []struct {
	name  string
	apply func(c *kithtest.Cluster, n *kith.Node)
}{
	{"firewall", func(c *kithtest.Cluster, n *kith.Node) { c.Network().Reject(c.Addr(n.Name())) }},
	{"firewall that resets idle connections", func(c *kithtest.Cluster, n *kith.Node) {
		c.Network().Reject(c.Addr(n.Name()))
		c.ResetConnections(n.Name())
	}},
	{"proxy", func(c *kithtest.Cluster, n *kith.Node) {
		sim.PutBehindProxy(c, n)
		c.Network().KillProxy(n.Status().ControlAddr)
		c.Network().Reject(c.Addr(n.Name())) // an observer has dialled its connections itself
	}},
}

// A holder behind a rejecting firewall or a dead proxy stops before the next one starts. Afterwards
// its crash is detected at once again (S12).
func TestRefusalIsNoCrash(t *testing.T) {
	long.Test(t)
	for _, fault := range networkFaults {
		for _, role := range holderRoles {
			t.Run(fault.name+"/"+role, func(t *testing.T) {
				sim.WithObservers(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
					holder := sim.NodeByRole(t, c, role)
					lost := sim.RecordEnd(sim.MustAcquire(t, holder, "db").Context())
					next := sim.AcquireAsync(t, t.Context(), sim.OtherNodes(c, holder)[0], "db")
					time.Sleep(time.Second)

					fault.apply(c, holder)
					if got := <-next; got.Err != nil || !lost().Before(got.At) {
						t.Errorf("the lock passed on %v before its holder stopped: %v", lost().Sub(got.At), got.Err)
					}

					c.Heal()
					time.Sleep(15 * time.Second)
					sim.AwaitReady(t, c)
					if took := timeTakeover(t, c, holder, c.Kill); took > atOnce {
						t.Errorf("after the fault, a crash was detected after %v", took)
					}
				})
			})
		}
	}
}

// atOnce allows for an election on the network lan.
const atOnce = 100 * time.Millisecond

// timeTakeover returns how long after stop the session of holder ends.
func timeTakeover(t *testing.T, c *kithtest.Cluster, holder *kith.Node, stop func(name string)) time.Duration {
	t.Helper()
	sim.SetEphemeral(t, holder, "mine")
	deleted := sim.WatchDeletion(t, sim.OtherNodes(c, holder)[0], "mine")

	stopped := time.Now()
	stop(holder.Name())
	took, _ := deleted(stopped, time.Minute)
	return took
}

// A crash is detected at once, whatever came before it, and so is Node.Close (S12).
func TestSentinelsAreReady(t *testing.T) {
	long.Costly(t)
	for _, tc := range []struct {
		name   string
		before func(c *kithtest.Cluster, name string)
		close  bool
	}{
		{name: "close", before: func(*kithtest.Cluster, string) {}, close: true},
		{name: "reset", before: func(c *kithtest.Cluster, name string) {
			c.ResetConnections(name)
			time.Sleep(time.Second)
		}},
		{name: "restart", before: func(c *kithtest.Cluster, name string) {
			c.Kill(name)
			time.Sleep(time.Second)
			c.Restart(name)
		}},
		{name: "power loss", before: func(c *kithtest.Cluster, name string) {
			c.PowerOff(name)
			time.Sleep(10 * time.Second)
			c.Restart(name)
		}},
	} {
		for _, role := range holderRoles {
			t.Run(tc.name+"/"+role, func(t *testing.T) {
				sim.WithObservers(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
					name, stop := sim.NodeByRole(t, c, role).Name(), c.Kill
					if tc.close {
						stop = func(name string) { c.Node(name).Close() }
					}

					tc.before(c, name)
					if took := timeTakeover(t, c, c.Node(name), stop); took > atOnce {
						t.Errorf("the session ended after %v", took)
					}
				})
			})
		}
	}
}

// Members shows the crash of a single voter at once, although no voter is left to see it. A firewall
// that rejects is no crash there either (S12).
func TestLearnerSeesCrashOfOnlyVoter(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 2, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(5 * time.Second)
		voter := sim.AwaitLeader(t, c)
		learner := sim.OtherNodes(c, voter)[0]

		c.Network().Reject(c.Addr(voter.Name()))
		c.ResetConnections(voter.Name())
		time.Sleep(atOnce)
		if s := learner.Status(); s.Failed > 0 {
			t.Errorf("the voter behind a firewall is shown as failed: %+v", s.Missing)
		}
		c.Heal()
		time.Sleep(15 * time.Second)

		c.Kill(voter.Name())
		time.Sleep(atOnce)
		if s := learner.Status(); s.Failed != 1 || s.Consensus.RefusalsForged {
			t.Errorf("after the crash, %d nodes have failed, and RefusalsForged is %t", s.Failed, s.Consensus.RefusalsForged)
		}
	})
}

// A learner that has got a vote takes part in crash detection: here no majority is left without it.
func TestPromotedLearnerDetectsCrashes(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 4, kithtest.Options{Conditions: sim.LAN}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		time.Sleep(5 * time.Second)
		c.Leave(sim.NodeByRole(t, c, "follower").Name())

		if took := timeTakeover(t, c, sim.AwaitLeader(t, c), c.Kill); took > atOnce {
			t.Errorf("the session ended after %v", took)
		}
	})
}

// The notice ends when the voters get Config.RefusalMeansCrash, also at an observer that keeps running
// with its former settings, as with the Helm chart.
func TestCrashNoticeEndsWithTheVotersRuns(t *testing.T) {
	long.Test(t)
	oldRule := false
	opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.RefusalMeansCrash = oldRule }}
	sim.WithObservers(t, 1, opts, func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
		observer := observers[0]
		sim.PutBehindProxy(c, observer)
		if len(observer.Status().Consensus.UndetectableCrashes) == 0 {
			t.Fatal("the observer does not know of the proxy")
		}

		oldRule = true
		for _, voter := range sim.OtherNodes(c, observer) {
			c.Leave(voter.Name())
			c.Restart(voter.Name())
			time.Sleep(15 * time.Second)
		}
		if got := observer.Status().Consensus.UndetectableCrashes; len(got) > 0 {
			t.Errorf("the observer still reports %v", got)
		}
	})
}

// Behind a proxy a takeover takes the TTL, and a notice says so while the proxy is there.
// Config.RefusalMeansCrash restores the takeover at once.
func TestCrashBehindProxy(t *testing.T) {
	long.Test(t)
	for _, role := range []string{"follower", "observer"} {
		for _, oldRule := range []bool{false, true} {
			t.Run(fmt.Sprint(role, "/RefusalMeansCrash=", oldRule), func(t *testing.T) {
				opts := kithtest.Options{Configure: func(_ string, cfg *kith.Config) { cfg.RefusalMeansCrash = oldRule }}
				sim.WithObservers(t, 1, opts, func(t *testing.T, c *kithtest.Cluster, _ []*kith.Node) {
					lead, holder := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, role)
					checkNotice := func(want bool) {
						t.Helper()
						time.Sleep(5 * time.Second)
						for _, n := range []*kith.Node{lead, holder} {
							s := n.Status()
							got := slices.ContainsFunc(s.Notices, func(f kithtype.Finding) bool {
								return f.Code == "crash-undetectable" && strings.Contains(f.Text, holder.Name())
							})
							if got != want || len(s.Findings) > 0 {
								t.Errorf("%s has the notices %v and the findings %v", n.Name(), s.Notices, s.Findings)
							}
						}
					}

					sim.PutBehindProxy(c, holder)
					checkNotice(!oldRule)
					c.Heal()
					c.ResetConnections(holder.Name())
					checkNotice(false)

					sim.PutBehindProxy(c, holder)
					if took := timeTakeover(t, c, holder, c.Kill); (took <= atOnce) != oldRule {
						t.Errorf("the session ended after %v", took)
					}
				})
			})
		}
	}
}
