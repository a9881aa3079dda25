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
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/tests/sim"
)

// withShortTimeout returns options that give the named nodes the least election timeout, or all
// nodes if there are no names.
func withShortTimeout(names ...string) kithtest.Options {
	return kithtest.Options{Conditions: sim.LAN, Configure: func(name string, cfg *kith.Config) {
		if len(names) == 0 || slices.Contains(names, name) {
			cfg.ElectionTimeout = kith.MinElectionTimeout
		}
	}}
}

// The lock of a silent node passes on after about a second, and after its holder has stopped. Other
// nodes keep their sessions, also if it was the leader.
func TestSessionsOfOneSecond(t *testing.T) {
	long.Test(t)
	for role, most := range map[string]time.Duration{"follower": 1100 * time.Millisecond, "leader": 1700 * time.Millisecond} {
		t.Run(role, func(t *testing.T) {
			sim.WithObservers(t, 1, withShortTimeout(), func(t *testing.T, c *kithtest.Cluster, observers []*kith.Node) {
				time.Sleep(time.Second)
				holder := sim.NodeByRole(t, c, role)
				held, err := holder.Lock("job").Acquire(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				for _, n := range sim.OtherNodes(c, holder) {
					sim.SetEphemeral(t, n, n.Name())
				}

				cut := time.Now()
				c.Partition([]string{holder.Name()})
				if _, err := observers[0].Lock("job").Acquire(sim.WithTimeout(t, time.Minute)); err != nil {
					t.Fatal(err)
				}
				if took := time.Since(cut); took > most || held.Context().Err() == nil {
					t.Errorf("granted after %v, want at most %v; the former holder's context has %v", took, most, held.Context().Err())
				}

				time.Sleep(3 * time.Second)
				for _, n := range sim.OtherNodes(c, holder) {
					if !sim.KeyExists(t, observers[0], n.Name()) {
						t.Errorf("%s has lost its session", n.Name())
					}
				}
			})
		})
	}
}

// Followers with a short timeout do not depose a leader whose heartbeats are rarer, or the reverse.
func TestMixedElectionTimeouts(t *testing.T) {
	long.Test(t)
	for _, short := range [][]string{{"alpha"}, {"bravo", "charlie"}} {
		t.Run(fmt.Sprint(short), func(t *testing.T) {
			opts := withShortTimeout(short...)
			opts.Conditions = memnet.Conditions{Delay: time.Millisecond, Jitter: 15 * time.Millisecond}
			kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				alpha := c.Node("alpha")
				if err := alpha.TransferLeader(t.Context(), "alpha"); err != nil {
					t.Fatal(err)
				}

				time.Sleep(time.Second)
				before := alpha.Status().Consensus.Term
				time.Sleep(30 * time.Second)
				if s := alpha.Status().Consensus; s.Term != before || s.Leader != "alpha" {
					t.Errorf("%s leads in term %d, want alpha in term %d", s.Leader, s.Term, before)
				}
			})
		})
	}
}

// A timeout that is too short for the network and the disks grows until a leader stays.
func TestShortTimeoutOnSlowCluster(t *testing.T) {
	long.Test(t)
	opts := withShortTimeout()
	opts.Conditions = memnet.Conditions{Delay: 100 * time.Millisecond}
	kithtest.Virtual(t, 3, opts, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		sim.SlowSyncs(c, kithtest.Names(3), 200*time.Millisecond)
		alpha := c.Node("alpha")
		write := func() (term uint64) {
			for range 10 {
				sim.MustSet(t, alpha, "k", "v")
			}
			return alpha.Status().Consensus.Term
		}

		if before, after := write(), write(); after != before {
			t.Errorf("the term has changed from %d to %d", before, after)
		}
	})
}

func TestTimeoutAndTTLAreChecked(t *testing.T) {
	const ms = time.Millisecond
	for _, test := range []struct {
		timeout, ttl time.Duration
		want         string
	}{
		{99 * ms, 0, "ElectionTimeout: 99ms is not between 100ms and 500ms"},
		{501 * ms, 0, "ElectionTimeout: 501ms is not between"},
		{-ms, 0, "ElectionTimeout: -1ms is not between"},
		{0, time.Second, "SessionTTL: 1s is not between 4s and 24h0m0s; it needs an ElectionTimeout of at most 125ms"},
		{100 * ms, 999 * ms, "SessionTTL: 999ms is not between 1s and"},
		{200 * ms, 1599 * ms, "is not between 1.6s and"},
	} {
		_, err := kith.Start(t.Context(), kith.Config{Standalone: true, ElectionTimeout: test.timeout, SessionTTL: test.ttl})
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}
