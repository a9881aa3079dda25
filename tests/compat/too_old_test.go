package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// tooOldCommit is release 0.9.0, the last one below feature level 6.
const tooOldCommit, tooOldProgram = "16aea67c", "kith-too-old"

// TestMixedTooOld upgrades one node of a cluster that has skipped too many releases. Both sides name
// the remedy, the others keep working, and both remedies work.
func TestMixedTooOld(t *testing.T) {
	if *previous == "" {
		t.Skip(`it needs the git history; use "make mixed"`)
	}
	if err := buildCommit(tooOldCommit, tooOldProgram); err != nil {
		t.Fatal(err)
	}

	f := newFleet(t)
	for _, name := range nodes {
		f.startNode(tooOldProgram, name)
	}
	f.await("set", "before", "kept", "--api", f.address("charlie"))

	f.stop["charlie"]()
	upgraded := process.Start(t, f.command(t.Context(), "kith", "agent", "--name", "charlie", "--peers", "peers.json", "--dir", "charlie", "--http", "off"))
	for program, name := range map[string]string{"kith": "charlie", tooOldProgram: "alpha"} {
		poll(t, func() error {
			out, _ := f.try(program, "status", "--api", f.address(name)) // problems cause an exit code
			if !strings.Contains(out, "upgrade one release at a time") {
				return fmt.Errorf("the status of %s names no remedy: %s", name, out)
			}
			return nil
		})
	}
	for _, name := range []string{"alpha", "bravo"} {
		f.await("set", "beside/"+name, "kept", "--api", f.address(name))
	}

	// The node can go back.
	upgraded.Kill()
	f.startNode(tooOldProgram, "charlie")
	f.awaitOutput("kept", "kith", "get", "beside/bravo", "--api", f.address("charlie"))

	// Or all nodes stop once.
	for _, name := range nodes {
		f.stop[name]()
	}
	for _, name := range nodes {
		f.startNode("kith", name)
	}
	f.awaitOutput("kept", "kith", "get", "before")
	f.awaitOutput("1", "kith", "add", "counter")
	f.checkNoRepair(nodes...)
}
