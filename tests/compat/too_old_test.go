package compat

import (
	"fmt"
	"strings"
	"testing"
)

// tooOldCommit is release 0.12.0, the last one below the base feature level.
const tooOldCommit, tooOldProgram, tooOldLevel = "02577258", "kith-too-old", 6

// TestMixedTooOld upgrades a node of a cluster in which one member has skipped the previous release.
// The node halts and names that member, and the others keep their majority, with either as their leader.
// The node can go back, and works once the old member is upgraded.
func TestMixedTooOld(t *testing.T) {
	buildPrevious(t)
	if err := buildCommit(tooOldCommit, tooOldProgram); err != nil {
		t.Fatal(err)
	}

	f := newFleet(t)
	restart := func(name, program string) {
		f.stop[name]()
		f.startNode(program, name)
	}
	level := func() int {
		out, _ := f.try("kith", "status", "--json", "--api", f.address("bravo")) // problems cause an exit code
		return decode[replicaStatus](t, out).Consensus.FeatureLevel
	}

	for _, name := range nodes {
		f.startNode(tooOldProgram, name)
	}
	f.await("set", "before", "kept", "--api", f.address("charlie"))
	for _, name := range []string{"bravo", "charlie"} {
		restart(name, previousProgram)
		f.awaitOutput("kept", "kith", "get", "before", "--api", f.address(name))
	}

	// A worker of this release must not write a journal that alpha's release cannot read.
	buildMain(t, "counter", *source, currentCounter)
	counters := &counters{fleet: f}
	worker := counters.work(currentCounter, "client", f.address("bravo"), 1)
	poll(t, func() error {
		out, _ := f.try("kith", "shards", "counts", "--json", "--api", f.address("bravo"))
		if !strings.Contains(out+worker.Stderr.String(), "upgrade all nodes") {
			return fmt.Errorf("the worker names no remedy: %s\n%s", out, &worker.Stderr)
		}
		return nil
	})
	counters.crash(worker)

	for _, leader := range []string{"alpha", "bravo"} {
		f.await("transfer-leader", leader, "--api", f.address("bravo"))
		restart("charlie", "kith")
		poll(t, func() error {
			out, _ := f.try("kith", "status", "--api", f.address("charlie"))
			if !strings.Contains(out, "halted") || !strings.Contains(out, "alpha, whose release") || !strings.Contains(out, "upgrade one release at a time") {
				return fmt.Errorf("the status of charlie lacks the cause or the remedy: %s", out)
			}
			return nil
		})

		for _, name := range []string{"alpha", "bravo"} {
			f.await("set", "beside/"+name, leader, "--api", f.address(name))
		}
		if got := level(); got != tooOldLevel {
			t.Fatalf("the feature level is %d", got)
		}

		restart("charlie", previousProgram)
		f.awaitOutput(leader, "kith", "get", "beside/alpha", "--api", f.address("charlie"))
	}

	// The previous release would wait ten minutes before it raises the level.
	restart("alpha", previousProgram)
	f.awaitOutput("kept", "kith", "get", "before", "--api", f.address("alpha"))
	restart("charlie", "kith")
	for i, name := range []string{"charlie", "bravo", "alpha"} {
		f.await("set", "after", fmt.Sprint(i), "--api", f.address(name))
	}
	if got := level(); got <= tooOldLevel {
		t.Errorf("the feature level is still %d", got)
	}
	f.checkNoRepair(nodes...)
}
