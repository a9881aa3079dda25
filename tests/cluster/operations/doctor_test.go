package operations_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

var allRoles = flag.Bool("doctor.all", false, "give each fault of TestDoctorNamesTheFault to each role, not to one")

// truthTime is how long a fault may last before doctor must name its node.
const truthTime = 15 * time.Second

// truthCase is a fault of one node, and what doctor must say about it.
type truthCase struct {
	name string
	// begin starts the fault of the node called sick. other is the leader, or if that is the sick
	// one, a follower.
	begin func(c *kithtest.Cluster, sick, other string)
	cause string   // the finding that names the node has this text
	not   []string // roles to which the fault does not apply
	// lingers is how long the fault outlasts Heal.
	lingers time.Duration
}

var truthCases = []truthCase{
	{
		name:  "large packets to all",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.DropLargePackets(sick) },
		cause: "MTU",
	},
	{
		name: "large packets from all",
		begin: func(c *kithtest.Cluster, sick, _ string) {
			for _, n := range sim.OtherNodes(c, c.Node(sick)) {
				c.DropLargePackets(n.Name(), sick)
			}
		},
		cause: "MTU",
	},
	{
		name:  "large packets to one",
		begin: func(c *kithtest.Cluster, sick, other string) { c.DropLargePackets(sick, other) },
		cause: "MTU",
	},
	{
		name:  "large packets from one",
		begin: func(c *kithtest.Cluster, sick, other string) { c.DropLargePackets(other, sick) },
		cause: "MTU",
	},
	{
		name:  "one link cut",
		begin: func(c *kithtest.Cluster, sick, other string) { c.CutBoth(sick, other) },
		cause: "and others can",
	},
	{
		name:  "slow link",
		begin: func(c *kithtest.Cluster, sick, other string) { c.SlowLink(other, sick, 8<<10) },
		cause: "link",
		not:   []string{"leader"},

		lingers: 45 * time.Second, // what was sent is still on its way
	},
	{
		name:  "control port",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.BlockControlPort(sick) },
		cause: "in its firewall",
	},
	{
		name:  "message port",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.BlockMessagePort(sick) },
		cause: "cannot send messages to",
	},
	{
		name:  "paused",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.Pause(sick) },
		cause: "paused",
		not:   []string{"observer"}, // it is gone, which is no fault
	},
	{
		name:  "hung disk",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.HangDisk(sick) },
		cause: "disk",
		not:   []string{"observer"},
	},
	{
		name:  "full disk",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.FillDisk(sick) },
		cause: "space",
		not:   []string{"observer"},
	},
	{
		name: "blocked log",
		begin: func(c *kithtest.Cluster, sick, _ string) {
			c.BlockLog(sick)
			c.Kill(sick)
			c.Restart(sick) // so that it has something to log
		},
		cause: "the log is blocked",
	},
	{
		name:  "silent DNS",
		begin: func(c *kithtest.Cluster, sick, _ string) { c.SilenceDNS(sick) },
		cause: "DNS does not answer",
	},
	{
		name: "stale DNS",
		begin: func(c *kithtest.Cluster, sick, _ string) {
			c.FreezeDNS()
			c.Kill(sick)
			c.Move(sick)
			c.Restart(sick)
		},
		cause: "DNS",
		not:   []string{"observer"}, // it has no host name
	},
}

// TestDoctorNamesTheFault: while a node half works, doctor on a sound node fails, and names that
// node and the cause. The node is not ready unless it can write. Soon after the fault has ended,
// doctor finds nothing.
func TestDoctorNamesTheFault(t *testing.T) {
	long.Costly(t)
	for i, fault := range truthCases {
		roles := slices.DeleteFunc([]string{"leader", "follower", "learner", "observer"}, func(role string) bool {
			return slices.Contains(fault.not, role)
		})
		for j, role := range roles {
			if *allRoles || j == i%len(roles) {
				t.Run(fault.name+"/"+role, func(t *testing.T) { testTruth(t, fault, role) })
			}
		}
	}
}

func testTruth(t *testing.T, fault truthCase, role string) {
	opts := kithtest.Options{Conditions: sim.LAN, HostNames: true, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))}
	kithtest.Virtual(t, 4, opts, func(t *testing.T, c *kithtest.Cluster) {
		sick, other, sound := castRoles(t, c, role)
		if found := sim.FaultsText(sim.Diagnose(t, c, sound)); found != "" {
			t.Fatalf("before the fault:\n%s", found)
		}

		stop := keepWriting(t, sound)
		defer stop()
		fault.begin(c, sick, other)
		time.Sleep(truthTime)

		findings := sim.Diagnose(t, c, sound)
		t.Logf("%s is sick, the other one is %s, and %s finds:\n%s", sick, other, sound.Name(), sim.FaultsText(findings))
		if !sim.Blames(findings, sick, fault.cause) {
			t.Errorf("no finding has %s and %q", sick, fault.cause)
		}
		for _, n := range c.Nodes() {
			if text := sim.FaultsText(findings) + strings.Join(n.Status().Problems, "\n"); strings.Contains(text, "kith recover") {
				t.Errorf("all voters are alive, and %s advises:\n%s", n.Name(), text)
			}
		}

		checkViewsAgree(t, c.Node(sick))
		checkViewsAgree(t, sound)
		checkReadiness(t, c.Node(sick))

		stop()
		c.Heal()
		c.Resume(sick)
		time.Sleep(fault.lingers + truthTime)
		if found := sim.FaultsText(sim.Diagnose(t, c, sound)); found != "" {
			t.Errorf("after the fault:\n%s", found)
		}
	})
}

// checkViewsAgree checks that the problems, the metrics and /readyz of a node follow its findings.
// A finding that comes or goes meanwhile does not count.
func checkViewsAgree(t *testing.T, n *kith.Node) {
	t.Helper()
	before := n.Status()
	metrics, ready := sim.AskAPI(t, n, "/metrics").Body.String(), sim.AskAPI(t, n, "/readyz").Code == http.StatusOK

	for _, f := range n.Status().Findings {
		if !slices.ContainsFunc(before.Findings, func(g kithtype.Finding) bool { return g.Code == f.Code }) {
			continue
		}
		if !strings.Contains(metrics, fmt.Sprintf("kith_findings{code=%q,level=%q", f.Code, f.Level)) {
			t.Errorf("the metrics of %s lack %s", n.Name(), f.Code)
		}
		if f.Unready && ready {
			t.Errorf("%s is ready despite %s", n.Name(), f.Code)
		}
	}

	for _, text := range before.Problems {
		if !slices.ContainsFunc(before.Findings, func(f kithtype.Finding) bool { return f.Text == text && f.Code != "" }) {
			t.Errorf("a problem of %s has no code: %s", n.Name(), text)
		}
	}
}

// TestStatusHasUnmetCondition: what fails /readyz is a finding, which ends without another probe.
func TestStatusHasUnmetCondition(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		var loaded atomic.Bool
		node := c.Node("alpha")
		c.Await("the node has settled", func() bool { return len(node.Status().Findings) == 0 })
		node.RequireForReady("cache", func() error {
			if !loaded.Load() || !node.Status().Healthy() { // the finding must not keep itself alive
				return errors.New("loading")
			}
			return nil
		})

		sim.AskAPI(t, node, "/readyz")
		if found := node.Status().Findings; len(found) != 1 || found[0].Code != "condition-unmet" || !found[0].Unready {
			t.Fatalf("the findings are %+v", found)
		}
		checkViewsAgree(t, node)

		loaded.Store(true)
		c.Await("the finding ends", func() bool { return len(node.Status().Findings) == 0 })
	})
}

// checkReadiness checks that a node whose write fails is neither ready nor healthy, also after its
// callers have given up.
func checkReadiness(t *testing.T, n *kith.Node) {
	write := func() error {
		_, err := n.KV().Set(sim.WithTimeout(t, 8*time.Second), "probe", sim.RandomBytes(4<<10))
		return err
	}
	if write() == nil {
		return
	}

	time.Sleep(truthTime)
	w, status := sim.AskAPI(t, n, "/readyz"), n.Status()
	if err := write(); err != nil && (w.Code != http.StatusServiceUnavailable || status.Healthy()) {
		t.Errorf("%s cannot write: %v\n/readyz: %d %s\nproblems: %q", n.Name(), err, w.Code, w.Body, status.Problems)
	}
}

// castRoles adds an observer to a cluster of three voters and a learner. It returns a node with the
// role, the other end of its link to or from the leader, and a third node that is a voter.
func castRoles(t *testing.T, c *kithtest.Cluster, role string) (sick, other string, sound *kith.Node) {
	sick = c.AddObserver("web").Name()
	sim.AwaitReady(t, c)
	c.AwaitAlive()

	leader := sim.AwaitLeader(t, c)
	c.Await("the learner's admission is over", func() bool { return len(leader.Status().Consensus.Pending) == 0 })
	if role != "observer" {
		sick = sim.NodeByRole(t, c, role).Name()
	}
	if other = leader.Name(); role == "leader" {
		other = sim.NodeByRole(t, c, "follower").Name()
	}

	for _, m := range leader.Status().Consensus.Members {
		if m.Voter && m.Name != sick && m.Name != other {
			sound = c.Node(m.Name)
		}
	}
	return sick, other, sound
}

// keepWriting writes 16 KiB per second through a node, until stop is called.
func keepWriting(t *testing.T, n *kith.Node) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		for ctx.Err() == nil {
			n.KV().Set(ctx, "load", sim.RandomBytes(16<<10)) // the tests of progress check the results
			time.Sleep(time.Second)
		}
	})

	return func() {
		cancel()
		writing.Wait()
	}
}

// TestStalledLeaderIsNotHealthy: all that a leader with a hung or full disk says about itself is
// true. Only the disk that hangs fails /livez, because a full one needs no restart.
func TestStalledLeaderIsNotHealthy(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		begin func(*kithtest.Cluster, string)
		cause string
		livez int
	}{
		{(*kithtest.Cluster).HangDisk, "fsync", http.StatusServiceUnavailable},
		{(*kithtest.Cluster).FillDisk, "no space", http.StatusOK},
	} {
		kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
			sim.AwaitReady(t, c)
			sick := sim.AwaitLeader(t, c)
			tt.begin(c, sick.Name())
			defer c.Heal()

			var writing sync.WaitGroup
			t.Cleanup(writing.Wait)
			writing.Go(func() { sick.KV().Set(sim.WithTimeout(t, time.Second), "k", nil) })
			time.Sleep(truthTime)

			if s := sick.Status(); s.Consensus.State != "stalled" || !strings.Contains(strings.Join(s.Problems, ""), tt.cause) {
				t.Errorf("the state is %s, with the problems %q", s.Consensus.State, s.Problems)
			}
			if w := sim.AskAPI(t, sick, "/readyz"); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), tt.cause) {
				t.Errorf("/readyz: %d %s", w.Code, w.Body)
			}
			if found := sim.Diagnose(t, c, sick); !sim.Blames(found, sick.Name(), tt.cause) || !sim.Blames(found, sick.Name(), "if one more voter fails") {
				t.Errorf("doctor finds:\n%s", sim.FaultsText(found))
			}

			time.Sleep(time.Minute)
			if w := sim.AskAPI(t, sick, "/livez"); w.Code != tt.livez {
				t.Errorf("/livez: %d %s, want %d", w.Code, w.Body, tt.livez)
			}
		})
	}
}

// TestDoctorTriesObserversOfFleet: in a fleet the nodes do not try the observers, but the agent
// does for kith doctor --all.
func TestDoctorTriesObserversOfFleet(t *testing.T) {
	long.Test(t)
	kithtest.Virtual(t, 1, kithtest.Options{Logger: slog.New(slog.DiscardHandler)}, func(t *testing.T, c *kithtest.Cluster) {
		for i := range 9 {
			c.AddObserver(fmt.Sprint("web-", i))
		}
		sim.AwaitReady(t, c)
		c.AwaitAlive()

		c.BlockMessagePort("web-7")
		if found := sim.Diagnose(t, c, c.Node("alpha")); !sim.Blames(found, "web-7", "cannot send messages to web-7") {
			t.Errorf("doctor finds:\n%s", sim.FaultsText(found))
		}
	})
}

// TestCheckupOutlastsHungFiles: a checkup does not hang with a check that waits for the disk.
func TestCheckupOutlastsHungFiles(t *testing.T) {
	kithtest.Virtual(t, 1, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		node, release := c.Node("alpha"), make(chan struct{})
		defer close(release)
		node.AddWarnings(func() []string { <-release; return nil })
		node.RequireForReady("cache", func() error { return errors.New("loading") })

		if found := sim.Diagnose(t, c, node); !sim.Blames(found, "alpha", "disk that hangs") || !sim.Blames(found, "alpha", `"cache" fails: loading`) {
			t.Errorf("doctor finds:\n%s", sim.FaultsText(found))
		}
	})
}

// TestFirstStartMissesNoVoter: while a cluster forms, no status calls a voter that runs "never
// seen", or advises kith recover.
func TestFirstStartMissesNoVoter(t *testing.T) {
	names := kithtest.Names(3)
	for _, gap := range []time.Duration{0, 300 * time.Millisecond, 10 * time.Second} {
		kithtest.Virtual(t, 3, kithtest.Options{Conditions: sim.LAN, Absent: names}, func(t *testing.T, c *kithtest.Cluster) {
			for _, name := range names {
				time.Sleep(gap)
				c.Restart(name)
			}

			time.Sleep(20 * time.Millisecond) // until the first packets of the last one have arrived
			for began := time.Now(); time.Since(began) < 4*time.Second; time.Sleep(5 * time.Millisecond) {
				for _, n := range c.Nodes() {
					if text := strings.Join(n.Status().Problems, "\n"); strings.Contains(text, "never seen") || strings.Contains(text, "recover") {
						t.Fatalf("%v after the last start, %s says:\n%s", time.Since(began), n.Name(), text)
					}
				}
			}
		})
	}
}
