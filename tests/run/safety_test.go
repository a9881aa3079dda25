package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/mutation"
	"github.com/kith-go/kith/internal/mutation/detection"
	"github.com/kith-go/kith/internal/testutil/long"
)

func TestSafetyRunsLongTestsOfSafetyBugs(t *testing.T) {
	long.Test(t)
	for bug, runs := range map[mutation.Kind]bool{mutation.SkipSync: true, mutation.DialNameOnly: false} {
		marker := filepath.Join(t.TempDir(), "ran")
		t.Setenv("SAMPLE_MARKER", marker)

		r := runner{report: newReport(t.Output()), hang: time.Minute}
		err := r.safety([]detection.Detection{
			{Bug: mutation.ReadLocally, Package: "./tests/run/testdata/sample", Run: "^TestParallel$"},
			{Bug: bug, Package: "./tests/run/testdata/sample", Run: "^TestLong$"},
		})
		if _, missing := os.Stat(marker); err != nil || (missing == nil) != runs {
			t.Errorf("%s: %v, %v", bug, err, missing)
		}
	}
}
