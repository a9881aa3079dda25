package operator_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/tests/check"
	"github.com/kith-go/kith/tests/sim"
)

// cluster is what programs know of one cluster, from its first start, a restore or a recovery until
// the next one. Its methods are safe for concurrent use, except for newProgram.
type cluster struct {
	journal  *journal
	history  *check.Recorder
	prefix   string // of the keys in history
	floor    uint64 // the highest token or revision of all former clusters
	programs int
	reads    sim.FollowerReads

	mu       sync.Mutex // guards the fields below
	id       string     // of the cluster that has served first
	highest  uint64     // token or revision
	receipts []string   // keys that must exist
}

// beginCluster replaces the cluster by one that must have these receipts. No process may run.
func (o *operator) beginCluster(receipts []string) {
	c := &cluster{
		journal:  o.journal,
		history:  check.NewRecorder(),
		prefix:   fmt.Sprintf("cluster%d/", len(o.clusters)),
		receipts: slices.Clone(receipts),
	}
	if o.cluster != nil {
		c.floor = max(o.cluster.floor, o.cluster.highest)
	}
	o.cluster, o.clusters = c, append(o.clusters, c)

	o.retired = nil
	for _, m := range o.machines {
		m.copy = nil
	}
}

// served checks the cluster of a node that has just answered a call that needs a majority.
func (c *cluster) served(node *kith.Node) {
	id := node.Status().Consensus.ClusterID
	if id == "" {
		return // it has lost its state since
	}

	c.mu.Lock()
	if c.id == "" {
		c.id = id
	}
	first := c.id
	c.mu.Unlock()

	if id != first {
		c.journal.violation("two clusters: %s serves cluster %.8s, but the cluster is %.8s", node.Name(), id, first)
	}
}

// granted checks a token or revision against those of former clusters. The history has the rest.
func (c *cluster) granted(token uint64) {
	if token <= c.floor {
		c.journal.violation("token went back: %d after %d in a former cluster", token, c.floor)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.highest = max(c.highest, token)
}

// acknowledged records the write of a receipt.
func (c *cluster) acknowledged(key string, revision uint64) {
	c.granted(revision)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.receipts = append(c.receipts, key)
}

// receiptsSoFar returns the receipts that must exist from now on.
func (c *cluster) receiptsSoFar() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.receipts)
}

// verify checks the history.
func (c *cluster) verify(t *testing.T, command string) {
	if v := c.journal.firstViolation(); v != "" {
		t.Fatal(v)
	}
	c.reads.Log(t)
	check.Verify(t, command, c.history)
}
