package compat

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kith-go/kith/internal/testutil/process"
)

// testMixedJobs runs a queue on the only node of this release. The earlier release's command adds
// jobs through its own node. The worker crashes, its node goes back and forth, and no job is lost.
func testMixedJobs(t *testing.T) {
	buildMain(t, "jobs", *source, "jobs")
	f := newFleet(t)
	f.startNode(previousProgram, "alpha")
	f.startNode(previousProgram, "bravo")
	worker := process.Start(t, f.command(t.Context(), "jobs"))

	api := "--api=" + f.address("alpha")
	add := func(n, delay int) {
		poll(t, func() error {
			_, err := f.try(previousProgram, "call", api, "sums.add", fmt.Sprintf(`{"args": %d, "id": "%[1]d", "delay_seconds": %d}`, n, delay))
			return err
		})
	}
	awaitSum := func(want string) {
		poll(t, func() error {
			if got, err := f.try(previousProgram, "get", api, "sum"); strings.TrimSpace(got) != want {
				return fmt.Errorf("the sum is %q, not %s: %v", got, want, err)
			}
			return nil
		})
	}

	add(100, 0)
	awaitSum("100")
	add(20, 2)
	add(-3, 1)
	worker.Wait()

	f.startNode(previousProgram, "charlie")
	f.await("get", "sum", "--api", f.address("charlie"))
	f.stop["charlie"]()

	process.Start(t, f.command(t.Context(), "jobs"))
	awaitSum("117")
}
