package migrate_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/internal/raft/migrate"
	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/kithtest"
)

var nodes = kithtest.Names(4)

// TestClusterAgrees starts each majority of a cluster whose nodes stopped at different positions,
// then the others. See migrate.WriteDivergedNode for the positions.
func TestClusterAgrees(t *testing.T) {
	long.Test(t)
	opts := kithtest.Options{
		Absent:    nodes,
		Configure: func(_ string, cfg *kith.Config) { cfg.Dir = "/state" },
	}

	orders := [][]string{{"bravo", "charlie"}, {"alpha", "bravo"}, {"alpha", "charlie"}, {"delta", "charlie", "bravo", "alpha"}}
	for i, first := range orders {
		t.Run(fmt.Sprint(first), func(t *testing.T) {
			kithtest.Virtual(t, len(nodes), opts, func(t *testing.T, c *kithtest.Cluster) {
				for i, name := range nodes {
					migrate.WriteDivergedNode(t, c.Disk(name).Mount(), "/state", uint64(i+1))
				}

				for _, name := range first {
					c.Restart(name)
				}
				want := checkAcknowledged(t, c.Node(first[0]))
				if i%2 == 0 {
					time.Sleep(10 * time.Second) // the leader replaces the imports by a snapshot
				}

				for _, name := range nodes {
					if !slices.Contains(first, name) {
						c.Restart(name)
					}
				}
				checkSame(t, c, want)

				for _, name := range nodes {
					c.PowerOff(name)
				}
				for _, name := range nodes {
					c.Restart(name)
				}
				checkSame(t, c, want)
			})
		})
	}
}

// checkAcknowledged checks that a node has all acknowledged writes, and returns its keys.
func checkAcknowledged(t *testing.T, node *kith.Node) string {
	t.Helper()
	got := keys(t, node)
	for _, key := range []string{"committed", "acknowledged"} {
		if _, err := node.KV().Get(t.Context(), key); err != nil {
			t.Errorf("%s: %v; the keys are %s", key, err, got)
		}
	}
	if _, err := node.KV().Get(t.Context(), "overwritten"); err == nil {
		t.Errorf("the entry of a deposed leader took effect: %s", got)
	}
	return got
}

// checkSame checks that all nodes have the keys, and are the members that they were.
func checkSame(t *testing.T, c *kithtest.Cluster, want string) {
	t.Helper()
	for i, name := range nodes {
		node := c.Node(name)
		if got := keys(t, node); got != want {
			t.Errorf("%s has %s, want %s", name, got, want)
		}
		if s := node.Status().Consensus; s.RaftID != uint64(i+1) || s.Problem != "" {
			t.Errorf("%s is member %d, with the problem %q", name, s.RaftID, s.Problem)
		}
	}
}

// keys lists the keys that do not expire, without the count of the lists, which the leader adds.
func keys(t *testing.T, node *kith.Node) (text string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	for e, err := range node.KV().All(ctx, "") {
		if err != nil {
			t.Fatalf("%s: %v", node.Name(), err)
		}
		if e.TTL == 0 && !strings.HasPrefix(e.Key, state.ListPrefix) {
			text += fmt.Sprintf("%s@%d ", e.Key, e.Revision)
		}
	}
	return text
}
