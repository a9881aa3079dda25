package compat

import (
	"fmt"
	"strings"
	"testing"
)

// testMixedDrain drains a node beside one of the earlier release, which counts as fit: it gets the
// leader and the shards, and its planner obeys the drain.
func testMixedDrain(t *testing.T) {
	f := newFleet(t)
	const earlier, current = "alpha", "bravo"
	f.startNode(previousProgram, earlier)
	f.startNode("kith", current)
	f.startNode("kith", "charlie")
	for _, name := range nodes {
		f.await("limits", "--api", f.address(name))
	}

	awaitMembers := func(want ...string) {
		t.Helper()
		poll(t, func() error {
			if out := f.await("members", "db", "--api", f.address(current)); strings.Join(strings.Fields(out), " ") != strings.Join(want, " ") {
				return fmt.Errorf("the members are %q, want %q", out, want)
			}
			return nil
		})
	}
	start := func(program, node string, args ...string) {
		f.startProgram(program, append(args, "--api="+f.address(node))...)
	}

	start(previousProgram, earlier, "shards", "run", "set", "--count=6", "--on-call=cat")
	f.awaitOwners("set", current, map[string]int{earlier: 6})
	start("kith", current, "shards", "run", "set", "--count=6", "--on-call=cat")
	f.awaitOwners("set", current, map[string]int{earlier: 3, current: 3})

	start("kith", current, "run", "db", "--name", current, "--exec", "exec sleep 600")
	awaitMembers(current)
	start("kith", earlier, "run", "db", "--name", earlier, "--exec", "exec sleep 600") // its agent ignores drains
	awaitMembers(current, earlier)

	f.kith("drain", current, "--timeout=30s", "--api", f.address("charlie"))
	f.awaitOwners("set", earlier, map[string]int{earlier: 6})
	awaitMembers(earlier, current)

	out, err := f.command(t.Context(), "kith", "drain", earlier, "--api", f.address(current)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "cannot drain") {
		t.Errorf("draining a node of the earlier release: %v: %s", err, out)
	}

	f.kith("undrain", current, "--api", f.address("charlie"))
	f.awaitOwners("set", earlier, map[string]int{earlier: 3, current: 3})
}
