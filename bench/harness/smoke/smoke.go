// Package smoke contains the tests that all benchmarks share: a quick run, and a run that is
// interrupted.
package smoke

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/bench/harness"
	"github.com/kith-go/kith/internal/testutil/process"
	"github.com/kith-go/kith/internal/testutil/wait"
)

// runBenchmark is the environment variable that makes a test binary run the benchmark.
const runBenchmark = "KITH_BENCH_PROGRAM"

// Main is the body of a benchmark's TestMain. program is the main function of the benchmark, which
// the test binary runs when these tests start it, and in its child processes.
func Main(m *testing.M, program func()) {
	if os.Getenv(runBenchmark) != "" || harness.IsChild() {
		program()
		return
	}
	os.Exit(m.Run())
}

// command returns the command that runs the benchmark with its state in dir.
func command(t *testing.T, args []string) (cmd *exec.Cmd, dir string) {
	t.Helper()
	if testing.Short() {
		t.Skip("-short: skipping the benchmark")
	}
	dir = t.TempDir()
	cmd = process.Self(append([]string{"-dir", dir}, args...)...)
	cmd.Env = append(os.Environ(), runBenchmark+"=1")
	return cmd, dir
}

func checkEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("files left in the directory: %v, %v", left, err)
	}
}

// Run runs the benchmark and fails the test unless the output contains a line for each of these
// regular expressions.
func Run(t *testing.T, args []string, metrics []string) {
	t.Helper()
	cmd, dir := command(t, args)
	p := process.Start(t, cmd)
	for progress := ""; !p.EndsWithin(silence); progress = p.Stderr.String() {
		if p.Stderr.String() == progress {
			p.Abort()
			t.Fatalf("no progress for %v", silence)
		}
	}
	if err := p.Wait(); err != nil {
		t.Errorf("the benchmark failed: %v", err)
	}

	for _, metric := range metrics {
		if !regexp.MustCompile(`(?m)^` + metric + `$`).MatchString(p.Stdout.String()) {
			t.Errorf("no line matches %s", metric)
		}
	}
	checkEmpty(t, dir)
}

// Interrupt starts the benchmark, waits until its progress output contains text, and sends SIGINT.
// It fails the test unless the benchmark had that many children and all of them have ended.
func Interrupt(t *testing.T, args []string, text string, want int) {
	t.Helper()
	cmd, dir := command(t, args)
	p := process.Start(t, cmd)
	wait.Until(t, "the benchmark prints "+text, func() bool { return p.Stderr.Contains(text) })
	children := childrenOf(t, p.PID())

	p.Signal(os.Interrupt)
	if p.AwaitExit(t) == 0 {
		t.Error("the exit code is 0 after SIGINT")
	}
	if len(children) != want {
		t.Errorf("%d children, want %d", len(children), want)
	}
	for _, pid := range children {
		if _, err := os.Stat("/proc/" + pid); err == nil {
			t.Errorf("child %s still runs", pid)
		}
	}
	checkEmpty(t, dir)
}

// silence is how long a benchmark may print nothing.
const silence = 50 * time.Second

// childrenOf returns the process IDs of all children of a process.
func childrenOf(t *testing.T, pid int) (children []string) {
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	if err != nil || len(lists) == 0 {
		t.Skip("/proc does not list child processes")
	}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			t.Fatal(err)
		}
		children = append(children, strings.Fields(string(text))...)
	}
	return children
}
