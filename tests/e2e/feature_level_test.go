//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/raft/state"
	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
)

// nextRaiseAfter replaces the ten minutes after which the next release raises the feature level.
const nextRaiseAfter = 2 * time.Second

// testFeatureLevel upgrades a cluster to a release that supports a higher feature level, under
// load. The level rises only with the last node, and then earlier releases, such as old, are refused.
func testFeatureLevel(t *testing.T, old string) {
	long.Costly(t)
	next := buildNext(t)
	c := startMixed(t, next, next, old)

	restart := func(program string) {
		c.Programs["charlie"] = program
		c.Start("charlie")
	}
	level := func() uint64 {
		s, _ := c.Status("alpha")
		return s.FeatureLevel
	}
	awaitProblem := func(words string) {
		c.Eventually("charlie to report "+words, func() bool {
			s, _ := c.Status("charlie")
			return strings.Contains(strings.Join(s.Problems, "\n"), words)
		})
	}
	checkNotRaised := func(why string) {
		c.lead("alpha")
		for began := time.Now(); time.Since(began) < 2*nextRaiseAfter; {
			c.awaitWrites("writes while " + why)
		}
		if level() > state.Feature {
			t.Fatalf("the level was raised while %s", why)
		}
	}

	checkNotRaised("charlie runs the earlier release")
	c.stopNode("charlie")
	checkNotRaised("charlie is down")

	restart(next)
	c.Eventually("the next level", func() bool { return level() == state.Feature+1 })
	c.Ready()
	id := c.raftID("charlie")

	// A downgrade is too late now, and does no harm.
	c.stopNode("charlie")
	restart(current)
	awaitProblem("install the release that the other nodes run")
	c.stopNode("charlie")
	restart(next)
	c.Ready()
	if after := c.raftID("charlie"); after != id {
		t.Errorf("charlie has not kept its state: its Raft ID was %d and is %d", id, after)
	}

	// New nodes of earlier releases learn why they are refused.
	for _, program := range []string{old, current} {
		c.Kill("charlie")
		if err := os.RemoveAll(c.NodeDir("charlie")); err != nil {
			t.Fatal(err)
		}
		restart(program)
		awaitProblem("charlie is too old for this cluster")
	}

	c.Kill("charlie")
	restart(next)
	c.Ready()
	c.verify()
}

// buildNext builds this test's binary as if it were a release that supports the next feature level.
func buildNext(t *testing.T) string {
	t.Helper()
	dir, replace := t.TempDir(), make(map[string]string)
	for file, edits := range map[string]map[string]string{
		"../../internal/raft/state/feature.go": {
			fmt.Sprint("const Feature = ", state.Feature):               fmt.Sprint("const Feature = ", state.Feature+1),
			fmt.Sprint("const DefaultFeature = ", state.DefaultFeature): "const DefaultFeature = Feature",
		},
		"../../internal/raft/consensus/feature.go": {"raiseAfter = 10 * time.Minute": fmt.Sprintf("raiseAfter = time.Duration(%d)", nextRaiseAfter)},
	} {
		source, err := os.ReadFile(file)
		for from, to := range edits {
			if !bytes.Contains(source, []byte(from)) {
				t.Fatalf("%s does not contain %q: %v", file, from, err)
			}
			source = bytes.Replace(source, []byte(from), []byte(to), 1)
		}

		replace[file] = filepath.Join(dir, fmt.Sprint(len(replace), ".go"))
		if err := os.WriteFile(replace[file], source, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	overlay, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "next.test")
	text, _ := json.Marshal(map[string]map[string]string{"Replace": replace})
	if err := os.WriteFile(overlay, text, 0o600); err != nil {
		t.Fatal(err)
	}
	process.Run(t, exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", program, "."))
	return program
}
