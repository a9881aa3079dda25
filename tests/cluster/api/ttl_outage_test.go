package api_test

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtest/memnet"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// restartMajority restarts bravo and charlie after an outage. They elect one of themselves, and alpha
// stays cut off. Only alpha has counted the outage, and the time since the last write.
func restartMajority(t *testing.T, c *kithtest.Cluster, outage time.Duration) {
	t.Helper()
	c.Partition([]string{"alpha"})
	c.Kill("bravo")
	c.Kill("charlie")
	time.Sleep(outage)
	c.Restart("bravo")
	sim.MustSet(t, c.Restart("charlie"), "restarted", "")
}

func makeLeader(t *testing.T, c *kithtest.Cluster, name string) {
	t.Helper()
	c.Await(name+" leads", func() bool { return c.Node(name).TransferLeader(t.Context(), name) == nil })
}

func TestTTLIsKeptWhenSurvivorLeads(t *testing.T) {
	long.Test(t)
	const ttl = 10 * time.Minute
	for name, tc := range map[string]struct {
		quiet, outage time.Duration
		rejoins       bool // alpha is back before the write
	}{
		"long outage":             {0, 11 * time.Minute, true},
		"long time without use":   {time.Minute, time.Second, true},
		"write before its return": {0, 2 * time.Minute, false},
	} {
		t.Run(name, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				time.Sleep(tc.quiet)
				restartMajority(t, c, tc.outage)
				if tc.rejoins {
					c.Heal()
					sim.AwaitReady(t, c)
				}

				written := sim.NoError(c.Node("bravo").KV().Set(t.Context(), "code", nil, kv.TTL(ttl)))
				expires := time.Now().Add(ttl)
				c.Heal()
				sim.AwaitReady(t, c)

				makeLeader(t, c, "alpha")
				sim.MustSet(t, c.Node("alpha"), "other", "")
				if !sim.KeyExists(t, c.Node("alpha"), "code") {
					t.Fatal("the key has expired")
				}
				checkShownTTL(t, c, written, expires)
			})
		})
	}
}

// The network fails in two steps, and no node restarts. When it heals, the connections first deliver
// what they have held: the new leader's greeting to the old one, and its last heartbeats to the third.
func TestTTLIsKeptInPartitionOfAll(t *testing.T) {
	const ttl = time.Hour
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		sim.AwaitReady(t, c)
		makeLeader(t, c, "alpha")
		written := sim.NoError(c.Node("alpha").KV().Set(t.Context(), "code", nil, kv.TTL(ttl)))
		expires := time.Now().Add(ttl)

		c.Partition([]string{"alpha"})
		time.Sleep(2 * time.Second)
		c.Partition([]string{"alpha"}, []string{"bravo"}, []string{"charlie"})
		time.Sleep(2 * time.Minute)
		c.Heal()
		sim.AwaitReady(t, c)

		sim.MustSet(t, c.Node("alpha"), "other", "")
		checkShownTTL(t, c, written, expires)
	})
}

func TestExpiryOfManyKeys(t *testing.T) {
	long.Test(t)
	const keys, perTxn = 60_000, 100
	for name, latency := range map[string]time.Duration{"near": 0, "far": 25 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				sim.AwaitReady(t, c)
				store, end := sim.AwaitLeader(t, c).KV(), time.Now().Add(20*time.Second)
				var wg sync.WaitGroup
				for i := range keys / perTxn {
					ops := make([]kv.Op, perTxn)
					for j := range ops {
						ops[j] = kv.OpSet(fmt.Sprint("offer/", i, "/", j), nil, kv.TTL(time.Until(end)))
					}
					wg.Go(func() { sim.NoError(store.Commit(t.Context(), kv.Txn().Then(ops...))) })
				}
				wg.Wait()
				sim.NoError(store.Set(t.Context(), "code", nil, kv.TTL(time.Until(end)+100*time.Millisecond)))

				c.Network().SetDefault(memnet.Conditions{Delay: latency})
				time.Sleep(time.Until(end) + time.Second)
				if _, err := store.Get(t.Context(), "code"); !errors.Is(err, kv.ErrNotFound) {
					t.Errorf("the key that expires last: got %v, want that it is gone", err)
				}
			})
		})
	}
}
