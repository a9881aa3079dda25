package faults_test

import (
	"cmp"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path"
	"testing"

	"github.com/kith-go/kith/internal/testutil/leak"
	"github.com/kith-go/kith/internal/testutil/long"
)

var (
	faultsSeeds = flag.Int("faults.seeds", 8, "how many `n` seeds TestRandomFaults runs")
	faultsFrom  = flag.Uint64("faults.from", 1, "the first `seed` of TestRandomFaults")
	faultsLog   = flag.Bool("faults.log", false, "show the nodes' logs")
)

func TestMain(m *testing.M) { leak.Main(m) }

// forSeeds runs a subtest for each of count seeds.
func forSeeds(t *testing.T, count int, run func(*testing.T, uint64)) {
	long.Test(t)
	for seed := *faultsFrom; seed < *faultsFrom+uint64(count); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Cleanup(func() {
				if t.Failed() {
					t.Log("again with:", seedCommand(t, seed))
				}
			})
			run(t, seed)
		})
	}
}

// seedCommand returns the command that repeats a seed: that of tests/repeat, if it has started the test.
func seedCommand(t *testing.T, seed uint64) string {
	plain := fmt.Sprintf("go test ./tests/faults -artifacts -run '%s$' -faults.from %d -faults.seeds 1 -faults.log", path.Dir(t.Name()), seed)
	return cmp.Or(os.Getenv("REPEAT_COMMAND"), plain)
}

// faultsLogger returns nil with -faults.log. Otherwise the log is discarded, but by a handler that
// takes warnings, so that it can block.
func faultsLogger() *slog.Logger {
	if *faultsLog {
		return nil
	}
	return slog.New(slog.NewTextHandler(io.Discard, &slog.HandlerOptions{Level: slog.LevelWarn}))
}
