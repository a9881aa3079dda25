package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// runSample runs a job on the package in testdata, and returns what it prints.
func runSample(t *testing.T, j job) (output string, left job, err error) {
	t.Helper()
	var out strings.Builder
	r := newReport(&out)

	left, err = j.run(r, false)
	r.summarize()
	return out.String(), left, err
}

var sample = job{Module: ".", Packages: []string{"./testdata/sample"}}

func expectTexts(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("the output lacks %q:\n%s", text, output)
		}
	}
}

func TestLongTestsRunLater(t *testing.T) {
	t.Setenv("CI", "")
	marker := filepath.Join(t.TempDir(), "ran")
	t.Setenv("SAMPLE_MARKER", marker)

	output, left, err := runSample(t, sample)
	if err != nil || !slices.Equal(left.Tests, []string{"TestLong", "TestLongSubtest"}) {
		t.Fatalf("the tests %v are left: %v\n%s", left.Tests, err, output)
	}
	expectTexts(t, output, "ok ", "sample: 2\n",
		"no-such-program is missing: apt-get install nothing\n      tests/run/testdata/sample TestNeeds\n")

	output, left, err = runSample(t, left)
	if _, missing := os.Stat(marker); err != nil || missing != nil || len(left.Tests) > 0 {
		t.Errorf("the tests %v are left: %v, %v", left.Tests, err, missing)
	}
	expectTexts(t, output, "Nothing was skipped.")
}

func TestMissingProgramFailsInCI(t *testing.T) {
	t.Setenv("CI", "true")
	output, _, err := runSample(t, sample)
	if err == nil {
		t.Error("the run has passed")
	}
	expectTexts(t, output, "--- FAIL: TestNeeds", "CI=true forbids skipping")
}

func TestExitInTestIsShown(t *testing.T) {
	t.Setenv("SAMPLE_EXIT", "1")
	output, _, err := runSample(t, sample)
	if err == nil {
		t.Error("the run has passed")
	}
	expectTexts(t, output, "last words", "FAIL\t", " has not ended\n--- FAIL: tests/run/testdata/sample\n")
}
