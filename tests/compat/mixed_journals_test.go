package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// firstWithMachines is the commit of release 0.6.0.
const firstWithMachines = "e499a810"

// testMixedJournals passes journals between workers of both releases, in order and after a kill, and
// has each release reshard those of the other. A client uses an agent of the other release.
func testMixedJournals(t *testing.T) {
	if !previousIncludes(firstWithMachines) {
		t.Skip("that release has no machines")
	}
	const earlier, current = "counter-previous", "counter"
	buildCounter(t, filepath.Join(binDir, previousProgram+".source"), earlier)
	buildCounter(t, *source, current)

	c := &counters{fleet: newFleet(t)}
	c.startNode(previousProgram, "alpha")
	c.startNode("kith", "bravo")
	c.startNode("kith", "charlie")
	for _, name := range nodes {
		c.await("limits", "--api", c.address(name))
	}

	for i, turn := range []struct{ first, second, agent string }{{earlier, current, "alpha"}, {current, earlier, "bravo"}, {earlier, current, "alpha"}} {
		count, node := 2*(i+1), fmt.Sprint("web-", i)
		first := c.work(turn.first, "node", node, count)
		c.visit(map[string]int{node: count})

		second := c.work(turn.second, "client", c.address(turn.agent), count)
		c.visit(map[string]int{node: count / 2, turn.agent: count / 2})
		first.Kill()
		c.visit(map[string]int{turn.agent: count})

		if err := second.Signal(os.Interrupt); err != nil || second.AwaitExit(t) != 0 {
			t.Fatalf("%v has not stopped in order: %v", second, err)
		}
	}
}

// buildCounter builds testdata/counter with the module in dir. The flags are those of buildCommit, so
// that both share the build cache.
func buildCounter(t *testing.T, dir, program string) {
	file, err := filepath.Abs("testdata/counter/main.go")
	if err == nil {
		build := exec.Command("go", "-C", dir, "build", "-trimpath", "-o", filepath.Join(binDir, program), file)
		build.Env = append(os.Environ(), "CGO_ENABLED=0")
		_, err = process.Try(build)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// counters is a fleet with workers of testdata/counter.
type counters struct {
	*fleet
	visits int
}

func (c *counters) work(program, kind, where string, count int) *process.Process {
	return process.Start(c.t, c.command(c.t.Context(), program, kind, where, fmt.Sprint(count)))
}

// visit waits for these owners. Then it sends each key a read that no owner has, the last event again,
// and a new one.
func (c *counters) visit(owners map[string]int) {
	c.t.Helper()
	c.awaitOwners("counts", "bravo", owners)
	c.visits++

	for _, key := range strings.Fields("a b c d e f") {
		call, event := []string{"shards", "call", "counts", key, "--request-id"}, `"`+key+`"`
		if _, err := c.try("kith", append(call, "read", "?count "+event)...); !strings.Contains(fmt.Sprint(err), "not done") {
			c.t.Fatalf("a read of %s: %v", key, err)
		}

		for n := max(c.visits-1, 1); n <= c.visits; n++ {
			if got := c.kith(append(call, fmt.Sprint(key, n), event)...); got != fmt.Sprint(n) {
				c.t.Fatalf("event %d of %s has the result %s", n, key, got)
			}
		}
	}
}
