package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
)

// WithJoiners runs fn with a cluster whose first nodes have a list of themselves. The others, up to
// n, are not started; they have no list, and join through the nodes that run.
func WithJoiners(t *testing.T, first, n int, configure func(name string, cfg *kith.Config), fn func(*testing.T, *kithtest.Cluster)) {
	t.Helper()
	names := kithtest.Names(n)
	var cluster *kithtest.Cluster

	opts := kithtest.Options{Conditions: LAN, Patience: time.Minute, Absent: names[first:]}
	opts.Configure = func(name string, cfg *kith.Config) {
		cfg.Peers = Sublist(cfg.Peers, names[:first]...)
		if slices.Index(names, name) >= first {
			cfg.Peers, cfg.Join = nil, names[0]+":8318"
			if running := cluster.Nodes(); len(running) > 0 {
				cfg.Join = running[len(running)-1].Self().ControlEndpoint()
			}
		}
		if configure != nil {
			configure(name, cfg)
		}
	}

	kithtest.Virtual(t, n, opts, func(t *testing.T, c *kithtest.Cluster) {
		cluster = c
		AwaitReady(t, c)
		fn(t, c)
	})
}

// GrownCluster runs fn with five nodes that have the key "owner". The lists of the first ones have no others.
func GrownCluster(t *testing.T, first int, configure func(string, *kith.Config), fn func(*testing.T, *kithtest.Cluster)) {
	t.Helper()
	WithJoiners(t, first, 5, configure, func(t *testing.T, c *kithtest.Cluster) {
		MustSet(t, c.Node("alpha"), "owner", "shop")
		StartReady(t, c, kithtest.Names(5)[first:]...)
		AwaitVotersOf(t, c, kithtest.Names(5)...)
		fn(t, c)
	})
}

// StartReady starts nodes one after the other, each when the one before is ready.
func StartReady(t *testing.T, c *kithtest.Cluster, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := c.Restart(name).Ready(WithTimeout(t, time.Minute)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
}

// AwaitVoters waits until the named nodes are the voters, according to each of them.
func AwaitVoters(t *testing.T, c *kithtest.Cluster, names ...string) {
	t.Helper()
	c.Await("the voters to change", func() bool {
		return !slices.ContainsFunc(names, func(name string) bool {
			return !slices.Equal(VoterNames(c.Node(name)), names)
		})
	})
}

// AwaitVotersOf waits until the last running node has these voters.
func AwaitVotersOf(t *testing.T, c *kithtest.Cluster, want ...string) {
	t.Helper()
	nodes := c.Nodes()
	c.Await("the voters", func() bool { return slices.Equal(VoterNames(nodes[len(nodes)-1]), want) })
}
