//go:build unix

package e2e

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/leak"
)

var (
	seeds  = flag.Int("e2e.seeds", 1, "how many `n` seeds TestRandomFaults runs")
	from   = flag.Uint64("e2e.from", 1, "the first `seed` of TestRandomFaults")
	length = flag.Duration("e2e.for", 12*time.Second, "how long TestRandomFaults injects faults, for each seed")
	// previous is a commit whose files and messages are compatible.
	previous = flag.String("e2e.previous", "", "the earlier `commit` whose nodes TestMixedVersions runs beside those of this one")
	covered  = flag.String("e2e.covered", "", "a `commit` with which TestMixedVersions runs only its costly parts")

	rounds = flag.Int("e2e.rounds", 20, "how many leaders `n` TestNoStaleReads pauses")
)

// isolated is the environment variable that says that the process has namespaces of its own, or why not.
const isolated = "KITH_HOSTS_ISOLATED"

// TestMain is also the process of a node.
func TestMain(m *testing.M) {
	nodeMain()
	flag.Parse()
	// The build of an earlier version may need the network.
	if os.Getenv(isolated) == "" && *previous == "" {
		if err := isolate(); err != nil {
			os.Setenv(isolated, err.Error())
		}
	}
	leak.Main(m)
}
