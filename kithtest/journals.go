package kithtest

import (
	"time"

	"github.com/kith-go/kith/internal/api/journal"
	"github.com/kith-go/kith/internal/raft/state"
)

// CheckJournals fails the test if an owner has reported a mistake of the program: a function that
// depends on a clock, chance or the order of a map, a state with a shared pointer, a request ID
// with two keys, or a reshard that seems to lose data. The error names the field and the likely cause.
//
// Call it after the last event, while the workers and a majority run. It blocks for three seconds,
// in which idle owners rehearse. Those of [Virtual] rehearse more thoroughly than those of [Start].
func (c *Cluster) CheckJournals() {
	c.t.Helper()
	time.Sleep(journal.IdleTime + time.Second)

	found := make(map[journal.Report]bool)
	for _, node := range c.Nodes() {
		_ = node.Sys().View(func(m *state.Machine) { // another node has a state
			for _, r := range journal.Reports(m) {
				found[r] = true
			}
		})
	}

	for r := range found {
		if r.Kind != journal.FormerCopy && r.Kind != journal.SnapshotSkipped { // these are no mistakes
			c.t.Errorf("kithtest: the journals of %q: %s", r.Set, r.Text)
		}
	}
}
