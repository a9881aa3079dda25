package kithtest

import (
	"slices"
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/raft/state"
)

// CheckJournals fails the test if it finds a mistake in the program's journals: a function that
// depends on a clock, chance or the order of a map, a state with a shared pointer, a request ID
// with two keys, or a reshard that seems to lose data. The error names the field and the likely cause.
//
// The owners in this process, including owners that use package client, keep samples of their states,
// events and results, up to 64 MiB for a cluster. CheckJournals runs their functions again on those
// samples, even if the shard has moved since; shard.NoRehearsals prevents that. In [Virtual] it
// replays an owner's first events up to 32 times. A worker in another process needs shard.Rehearsals.
//
// Call it after the last event, while a majority runs. It first waits for three seconds, so that the
// owners fall idle and the clock has moved.
func (c *Cluster) CheckJournals() {
	c.t.Helper()
	time.Sleep(journal.IdleTime + time.Second)

	found := make(map[journal.Report]bool)
	for _, id := range c.clusterIDs() {
		for _, r := range journal.Check(id, c.network != nil) {
			found[r] = true
		}
	}
	c.viewAll(func(m *state.Machine) {
		for _, r := range journal.Reports(m) {
			found[r] = true
		}
	})

	for r := range found {
		if r.Kind != journal.FormerCopy && r.Kind != journal.SnapshotSkipped { // these are no mistakes
			c.t.Errorf("kithtest: the journals of %q: %s", r.Set, r.Text)
		}
	}
}

// recordJournals makes owners keep their samples for CheckJournals until the test ends.
func (c *Cluster) recordJournals() {
	stop := journal.Record()
	c.t.Cleanup(func() { stop(c.clusterIDs()...) })
}

// clusterIDs returns the IDs of the clusters that the running nodes belong to.
func (c *Cluster) clusterIDs() (ids []string) {
	c.viewAll(func(m *state.Machine) { ids = append(ids, m.Cluster().GetId()) })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// viewAll calls fn with the state of each running node that has one.
func (c *Cluster) viewAll(fn func(*state.Machine)) {
	for _, node := range c.Nodes() {
		_ = node.Sys().View(fn)
	}
}
