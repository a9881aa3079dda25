package faults_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith"
	"github.com/kith-go/kith/kithtest"
	"github.com/kith-go/kith/kithtype"
	"github.com/kith-go/kith/peers"
	"github.com/kith-go/kith/tests/sim"
)

// The times of Recovery in docs/guarantees.md.
const (
	// readyTime is how long calls may fail after any mixture of faults.
	readyTime = 2 * time.Minute
	// serviceTime is the same for locks, shards and doctor.
	serviceTime = 5 * time.Minute
	// cleanTime is how long doctor may report a fault once calls succeed.
	cleanTime = 2 * recoveryTime
	// probationTime is the same for a member that has failed repeatedly.
	probationTime = 3 * time.Minute
)

// healAll ends all faults and waits until all nodes are ready, which may take readyTime.
func healAll(t *testing.T, c *kithtest.Cluster, names []string) {
	t.Helper()
	healed := time.Now()
	c.Heal()
	for _, name := range names {
		c.Resume(name)
		if !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.Name() == name }) {
			c.Restart(name) // observers are last
		}
	}
	add := func(list *peers.Peers) error { // a node that loses its disk forgets what it was about to edit
		// Each call changes the list, so that earlier edits without a result have no effect any more.
		healed, _ := list.Info["healed"].(bool)
		list.Info = map[string]any{"healed": !healed}
		for _, p := range c.Peers().Peers {
			if _, err := list.Get(p.Name); err != nil {
				list.Peers = append(list.Peers, p)
			}
		}
		return nil
	}
	c.Await("the list to be complete", func() bool {
		return slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool { return n.EditPeers(sim.WithTimeout(t, 5*time.Second), add) == nil })
	})
	c.Await("all nodes to be members", func() bool {
		return !slices.ContainsFunc(c.Nodes(), func(n *kith.Node) bool {
			return len(n.Peers().Peers) < len(c.Peers().Peers) || n.Ready(sim.WithTimeout(t, 10*time.Second)) != nil
		})
	})
	sim.AwaitReady(t, c)

	took := time.Since(healed)
	if t.Log("all nodes are ready after", took); took > readyTime {
		t.Errorf("Recovery: that is more than %v", readyTime)
	}
}

// forgetFaults corrects the clocks after healAll, and waits until doctor is clean.
func forgetFaults(t *testing.T, c *kithtest.Cluster, b *budget) {
	t.Helper()
	for _, n := range c.Nodes() {
		c.SetWallClock(n.Name(), 0)
	}

	b.earlierFaults = true
	awaitCleanDoctor(t, c, b, c.Nodes()[0], cleanTime)
}

// findFaults returns the findings of doctor that the cluster's setup does not explain.
func findFaults(t *testing.T, c *kithtest.Cluster, b *budget, on *kith.Node) []kithtype.Finding {
	t.Helper()
	return slices.DeleteFunc(sim.Diagnose(t, c, on), func(f kithtype.Finding) bool { return f.Level == kithtype.LevelOK || b.explains(c, f) })
}

// awaitCleanDoctor fails the test unless doctor finds nothing within the limit. If any member may have
// failed repeatedly, its probation may remain for probationTime.
func awaitCleanDoctor(t *testing.T, c *kithtest.Cluster, b *budget, on *kith.Node, limit time.Duration) {
	t.Helper()
	var findings []kithtype.Finding
	clean := func() error {
		if findings = findFaults(t, c, b, on); len(findings) > 0 {
			return fmt.Errorf("against Recovery: all is well, and doctor on %s finds:\n%s", on.Name(), sim.FaultsText(findings))
		}
		return nil
	}

	began := time.Now()
	eventually(t, limit, func() error {
		if err := clean(); !b.earlierFaults || !isProbation(findings) {
			return err
		}
		return nil
	})
	if isProbation(findings) {
		eventually(t, probationTime-time.Since(began), clean)
	}
}

// isProbation reports whether the findings are a probation, and at most the unsafe zones that wait for it.
func isProbation(findings []kithtype.Finding) bool {
	waits := func(f kithtype.Finding) bool { return strings.Contains(f.Text, "has worked for another") }
	other := func(f kithtype.Finding) bool { return !waits(f) && f.About != "zones" }
	return slices.ContainsFunc(findings, waits) && !slices.ContainsFunc(findings, other)
}
