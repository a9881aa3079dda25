package api_test

import (
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kv"
	"github.com/kith-go/kith/tests/sim"
)

// checkShownTTL checks each way of reading the key "code", which was written at the revision, on all nodes.
func checkShownTTL(t *testing.T, c *kithtest.Cluster, written kv.Revision, expires time.Time) {
	t.Helper()
	ctx := sim.WithTimeout(t, time.Minute)
	for _, n := range c.Nodes() {
		check := func(way string, e kv.Entry) {
			t.Helper()
			if want := time.Until(expires); (e.TTL - want).Abs() > time.Second {
				t.Errorf("%s on %s: the TTL is %v, want %v", way, n.Name(), e.TTL, want)
			}
		}

		check("Get", sim.NoError(n.KV().Get(ctx, "code")))
		check("stale Get", sim.NoError(n.KV().Stale().Get(ctx, "code")))
		check("List", sim.NoError(n.KV().List(ctx, "code")).Entries[0])
		for _, after := range []kv.Revision{0, written - 1} {
			for change, err := range n.KV().WatchKey(ctx, "code", after) {
				sim.Must(t, err)
				check("Watch", change.Entry)
				break
			}
		}
	}
}

// The pause is so short that the leader records no time during it.
func TestTTLCountsDownWithoutWrites(t *testing.T) {
	long.Test(t)
	const ttl, pause = 24 * time.Hour, 8 * time.Second
	nothing := func(*testing.T, *kithtest.Cluster) {}

	for name, tc := range map[string]struct {
		before, after func(*testing.T, *kithtest.Cluster)
	}{
		"idle":         {nothing, nothing},
		"new observer": {nothing, func(_ *testing.T, c *kithtest.Cluster) { c.AddObserver("late") }},
		"new leader":   {nothing, func(t *testing.T, c *kithtest.Cluster) { c.Kill(sim.AwaitLeader(t, c).Name()) }},
		"restart": {nothing, func(t *testing.T, c *kithtest.Cluster) {
			name := sim.NodeByRole(t, c, "follower").Name()
			c.Kill(name)
			c.Restart(name)
		}},
		"write during an election": {func(t *testing.T, c *kithtest.Cluster) {
			time.Sleep(pause)
			c.Kill(sim.AwaitLeader(t, c).Name())
		}, nothing},
		"observer outlives the voters": {func(t *testing.T, c *kithtest.Cluster) {
			for _, name := range kithtest.Names(3) {
				c.Kill(name)
			}
			time.Sleep(pause)
			for _, name := range kithtest.Names(3) {
				c.Restart(name)
			}
			sim.AwaitReady(t, c)
		}, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
				c.AddObserver("web")
				sim.AwaitReady(t, c)

				tc.before(t, c)
				written := sim.NoError(c.Nodes()[0].KV().Set(t.Context(), "code", nil, kv.TTL(ttl)))
				expires := time.Now().Add(ttl)
				time.Sleep(pause)

				tc.after(t, c)
				sim.AwaitReady(t, c)
				checkShownTTL(t, c, written, expires)
				sim.MustSet(t, c.Nodes()[0], "other", "")
				checkShownTTL(t, c, written, expires)
			})
		})
	}
}

// A node that was cut off during an election receives the first time of the term late.
func TestTTLIsKeptWhenReturnedNodeLeads(t *testing.T) {
	const ttl = time.Hour
	sim.WithVoters(t, 3, func(t *testing.T, c *kithtest.Cluster) {
		away := sim.AwaitLeader(t, c)
		others := sim.OtherNodes(c, away)
		writer := others[0]
		written := sim.NoError(writer.KV().Set(t.Context(), "code", nil, kv.TTL(ttl)))
		expires := time.Now().Add(ttl)

		c.Partition([]string{away.Name()}, []string{writer.Name(), others[1].Name()})
		sim.MustSet(t, writer, "other", "")
		time.Sleep(time.Minute)
		c.Heal()
		sim.AwaitReady(t, c)
		sim.NoError(away.KV().Get(t.Context(), "other"))

		c.Await("the node leads again", func() bool { return writer.TransferLeader(t.Context(), away.Name()) == nil })
		sim.MustSet(t, writer, "other", "")
		checkShownTTL(t, c, written, expires)
	})
}
