package operations_test

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/tests/sim"
)

// becomeBusy raises the scheduling delay of ready nodes over half a minute, and keeps it for as long.
func becomeBusy(t *testing.T, c *kithtest.Cluster, delay time.Duration, names ...string) {
	t.Helper()
	sim.AwaitReady(t, c)
	growDelay(c, names, delay, 30)
	time.Sleep(30 * time.Second)
}

func TestDoctorBlamesOnlyTheBusyProgram(t *testing.T) {
	long.Costly(t)
	for _, tt := range []struct {
		nodes int
		delay time.Duration
	}{{1, 320 * time.Millisecond}, {1, 3 * time.Second}, {3, 1700 * time.Millisecond}} {
		t.Run(fmt.Sprint(tt.nodes, " by ", tt.delay), func(t *testing.T) {
			kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
				busy, asked := kithtest.Names(tt.nodes), c.Nodes()[2]
				becomeBusy(t, c, tt.delay, busy...)

				found := sim.Diagnose(t, c, asked)
				for _, f := range found {
					if f.Level != kithtype.LevelOK && f.Code != "program-busy" {
						t.Errorf("%s: %s", f.Code, f.Text)
					}
				}
				for _, name := range busy {
					if !sim.Blames(found, name, "keeps all processors busy", "takeover", "bound the goroutines") {
						t.Errorf("doctor does not name %s:\n%s", name, sim.FaultsText(found))
					}
					c.SetSchedulingDelay(name, 0)
				}

				time.Sleep(truthTime)
				if text := sim.FaultsText(sim.Diagnose(t, c, asked)); text != "" {
					t.Errorf("after the load:\n%s", text)
				}
			})
		})
	}
}

func TestBusyNodesAreReadyWhileTheyHaveAQuorum(t *testing.T) {
	long.Costly(t)
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		names := kithtest.Names(3)
		becomeBusy(t, c, 3*time.Second, names...)

		for range 30 {
			for _, n := range c.Nodes() {
				for _, path := range []string{"/livez", "/readyz"} {
					began := time.Now()
					if w := sim.AskAPI(t, n, path); w.Code != http.StatusOK || time.Since(began) > time.Second {
						t.Fatalf("%s of %s after %v: %d %s", path, n.Name(), time.Since(began), w.Code, w.Body)
					}
				}
			}
			time.Sleep(2 * time.Second)
		}

		c.Partition(names[:1], names[1:])
		time.Sleep(time.Minute)
		if w := sim.AskAPI(t, c.Node(names[0]), "/readyz"); w.Code != http.StatusServiceUnavailable {
			t.Errorf("without a quorum: %d %s", w.Code, w.Body)
		}
	})
}

func TestSmallDelayHidesNoBlockedPort(t *testing.T) {
	kithtest.Virtual(t, 3, kithtest.Options{}, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		c.SetSchedulingDelay("charlie", 300*time.Millisecond)
		time.Sleep(10 * time.Second)
		c.BlockMessagePort("charlie")
		time.Sleep(15 * time.Second)

		if findings := sim.Diagnose(t, c, c.Node("alpha")); !sim.Blames(findings, "charlie", "message") {
			t.Errorf("doctor has found:\n%s", sim.FaultsText(findings))
		}
	})
}

// Among busy voters, an orderly hand-over takes seconds.
func TestDoctorWaitsForElectionOfBusyVoters(t *testing.T) {
	long.Costly(t)
	const delay = 2 * time.Second
	for after := time.Duration(0); after <= 3*delay; after += delay / 2 {
		sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
			becomeBusy(t, c, delay, kithtest.Names(3)...)
			leader, next := sim.AwaitLeader(t, c), sim.NodeByRole(t, c, "follower")

			var wg sync.WaitGroup
			defer wg.Wait()
			wg.Go(func() {
				if err := leader.TransferLeader(t.Context(), next.Name()); err != nil {
					t.Error(err)
				}
			})

			time.Sleep(after)
			for _, f := range sim.Diagnose(t, c, leader) {
				if f.Level != kithtype.LevelOK && f.Code != "program-busy" {
					t.Errorf("%v after the request: %s: %s", after, f.Code, f.Text)
				}
			}
		})
	}
}

func TestDoctorAwaitsNoElectionWithoutMajority(t *testing.T) {
	long.Test(t)
	const delay = 2 * time.Second
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		becomeBusy(t, c, delay, kithtest.Names(3)...)
		c.Kill("bravo")
		c.Kill("charlie")
		time.Sleep(2 * truthTime)

		began := time.Now()
		found := sim.Diagnose(t, c, c.Node("alpha"))
		if took := time.Since(began); took > 3*delay || !sim.Blames(found, "bravo", "no leader") {
			t.Errorf("after %v:\n%s", took, sim.FaultsText(found))
		}
	})
}
