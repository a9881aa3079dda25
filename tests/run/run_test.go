package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/long"
	"github.com/kith-go/kith/internal/testutil/process"
)

// TestMain is also the program that watches the tests of the sample.
func TestMain(m *testing.M) {
	if slices.Contains(os.Args, "watch") {
		main()
		return
	}
	m.Run()
}

const sample = rootModule + "/tests/run/testdata/sample"

// runCommand runs a command of the runner, and returns what it prints.
func runCommand(hang time.Duration, args ...string) (string, error) {
	var out strings.Builder
	err := runner{report: newReport(&out), modules: []string{"other"}, hang: hang}.command(args)
	return out.String(), err
}

// expectFailure runs some tests of the sample, which must fail, and returns the output.
func expectFailure(t *testing.T, hang time.Duration, tests string) string {
	t.Helper()
	output, err := runCommand(hang, "in", ".", "-run", tests, sample)
	if err == nil {
		t.Error("the run has passed")
	}
	return output
}

func expectTexts(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(output, text) {
			t.Errorf("the output lacks %q:\n%s", text, output)
		}
	}
}

func TestQuickNamesWhatItLeavesOut(t *testing.T) {
	long.Test(t)
	t.Setenv("CI", "true") // even then it needs no other program
	t.Cleanup(func() { os.RemoveAll(filepath.Dir(leftOutFile)) })
	output, err := runCommand(time.Minute, "quick", sample)
	if err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	expectTexts(t, output, "ok ", "make test-all", "the race detector", " passed, 0 failed, ")
	if strings.Contains(output, "TestNeeds") {
		t.Errorf("the summary lists skipped tests:\n%s", output)
	}

	names, _ := os.ReadFile(leftOutFile)
	expectTexts(t, string(names), "sample TestLong\n", "sample TestLongSubtest\n", "sample TestNeeds\n")
}

func TestLongTestsAreOptIn(t *testing.T) {
	long.Test(t)
	for _, tt := range []struct {
		variable, flags string
		runs            bool
	}{
		{"", "", false},
		{"1", "", true},
		{"", "-run=TestLong", true},
		{"1", "-run=TestLong -short", false},
	} {
		marker := filepath.Join(t.TempDir(), "ran")
		j := job{
			env:  []string{"CI=", "SAMPLE_MARKER=" + marker, long.Variable + "=" + tt.variable},
			args: strings.Fields(tt.flags),
		}
		_, err := runner{report: newReport(t.Output()), hang: time.Minute}.run(j.with(sample))

		if _, missing := os.Stat(marker); err != nil || (missing == nil) != tt.runs {
			t.Errorf("%+v: %v, %v", tt, err, missing)
		}
	}
}

func TestLongTestsRunLater(t *testing.T) {
	long.Test(t)
	t.Setenv("CI", "")
	marker := filepath.Join(t.TempDir(), "ran")
	t.Setenv("SAMPLE_MARKER", marker)

	var out strings.Builder
	r := runner{report: newReport(&out), hang: time.Minute}
	err := r.shortThenLong([]job{job{}.with(sample)}, job{})
	r.report.summarize()

	if _, missing := os.Stat(marker); err != nil || missing != nil {
		t.Errorf("%v, %v\n%s", err, missing, &out)
	}
	expectTexts(t, out.String(), "no-such-program is missing: apt-get install nothing\n      tests/run/testdata/sample TestNeeds\n")
}

func TestOnlyBriefRunSkipsCostlyTests(t *testing.T) {
	long.Test(t)
	t.Setenv(long.BriefVariable, "")

	for _, brief := range []bool{false, true} {
		r := runner{report: newReport(t.Output()), brief: brief, hang: time.Minute}
		_, err := r.run(job{}.with("-run=TestCostly", sample))

		if ran := r.report.passed == 1; err != nil || ran == brief {
			t.Errorf("brief %v: ran %v, %v", brief, ran, err)
		}
	}
}

func TestBriefRunRacesConcurrentLibraries(t *testing.T) {
	long.Test(t)
	var packages []string
	for _, dir := range []string{"transport", "shard", "cmd/kith", "internal/base/phrase"} {
		packages = append(packages, rootModule+"/"+dir)
	}

	chosen, others, err := concurrent(packages)
	if err != nil || !slices.Equal(chosen, packages[:1]) || !slices.Equal(others, packages[1:]) {
		t.Errorf("with the race detector %v, without %v, error %v", chosen, others, err)
	}
}

func TestMissingProgramFailsInCI(t *testing.T) {
	long.Test(t)
	t.Setenv("CI", "true")
	expectTexts(t, expectFailure(t, time.Minute, "TestNeeds"), "--- FAIL: TestNeeds", "CI=true forbids skipping")
}

func TestSummaryHasCauses(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	for _, line := range []string{"    a_test.go:1: began\n", "    a_test.go:2: lost\n", "        details\n"} {
		r.handle(event{Action: "output", Package: sample, Test: "TestA", Output: line})
	}
	r.handle(event{Action: "fail", Package: sample, Test: "TestA"})

	r.summarize()
	expectTexts(t, out.String(), "sample TestA: a_test.go:1: began | a_test.go:2: lost\n")
}

func TestExitInTestIsShown(t *testing.T) {
	long.Test(t)
	t.Setenv("SAMPLE_EXIT", "1")
	output := expectFailure(t, time.Minute, "TestExit")
	expectTexts(t, output, "last words", "FAIL\t", " has not ended\n--- FAIL: tests/run/testdata/sample\n")
}

func TestHangIsShownWithGoroutines(t *testing.T) {
	long.Test(t)
	t.Setenv("SAMPLE_HANG", "1")
	output := expectFailure(t, 3*time.Second, "TestParallel|TestHang")

	expectTexts(t, output, "TestHang has not ended: fatal error: no test has started or ended for 3s", "sample.TestHang(")
	if strings.Contains(output, "TestParallel has not ended") {
		t.Error("a test that only waits for its turn is blamed")
	}
}

func TestHangIsShownAfterAnotherTestHasPassed(t *testing.T) {
	long.Test(t)
	t.Setenv("SAMPLE_HANG", "1")
	t.Setenv("GOMAXPROCS", "2") // for two parallel tests
	output := expectFailure(t, 3*time.Second, "TestStuckBesideAnother")
	expectTexts(t, output, "/stuck has not ended", "fatal error: no test has started or ended", "sample.TestStuckBesideAnother.func1(")
}

func TestProgressOfRealOutput(t *testing.T) {
	for _, verbose := range []string{"-test.v=test2json", "-test.v"} {
		var marks []string
		for line := range strings.Lines(process.Run(t, process.Self(verbose, "-test.run=^TestSlowestStartFirst$"))) {
			w := progressWriter{out: io.Discard, progress: func() { marks = append(marks, line) }}
			w.Write([]byte(line))
		}
		if len(marks) != 2 {
			t.Errorf("%s: want the start and the end of one test: %q", verbose, marks)
		}
	}
}

func TestSlowestStartFirst(t *testing.T) {
	kv, command, cluster := rootModule+"/kv", rootModule+"/cmd/kith", rootModule+"/tests/cluster/api"
	got := slices.Concat(partition([]string{rootModule, command, kv, cluster}, slowest))
	if want := []string{command, cluster, rootModule, kv}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
